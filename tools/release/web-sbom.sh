#!/bin/sh
# Usage: tools/release/web-sbom.sh SEMANTIC_VERSION
#
# Prints the CycloneDX SBOM of the packages that the web UI uses at run time. Called by "make release".
#
# With "--omit dev", npm sbom 11.19 also omits a run-time package on which a development package depends,
# such as @bufbuild/protobuf. So this script removes the development packages from a copy of the project.
set -eu
dir=$(mktemp -d)
trap 'rm -rf "$dir"' EXIT

# The SBOM takes its name from the directory.
mkdir "$dir/triflow-web"
cp gateway/web/package.json gateway/web/package-lock.json "$dir/triflow-web"
cd "$dir/triflow-web"

npm pkg delete devDependencies
npm pkg set version="$1"
npm install --package-lock-only --offline --no-audit --no-fund >&2
npm sbom --package-lock-only --sbom-format cyclonedx
