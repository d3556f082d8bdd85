#!/bin/sh
# Usage: tools/check-breaking.sh [COMMIT]
#
# Compares the protobuf API with an earlier commit. The default is the last release or, before the first
# one, the previous commit. Stable RPCs must keep their names, and the fields that are not deprecated.
# All messages must keep their encoding, because services of two versions exchange and store them.
set -eu
cd "$(dirname "$0")/.."

buf=$PWD/tools/node_modules/.bin/buf
base=${1:-$(git describe --abbrev=0 --match 'v[0-9]*' HEAD~1 2>/dev/null || echo HEAD~1)}

if [ $# = 0 ] && ! git rev-parse --quiet --verify "$base^{commit}" >/dev/null; then
	echo 'skipping buf breaking: this clone has no previous commit'
	exit 0
fi

dir=$(mktemp -d)
trap 'rm -rf "$dir"' EXIT
git archive --output "$dir/source.tar" "$base" -- buf.yaml proto/triflow proto/third_party
tar -x -f "$dir/source.tar" -C "$dir"

"$buf" breaking --against "$dir"

# Versions without the option stability had the same stable RPCs: those with a path in /api/v1.
stable=$("$buf" build "$dir" --output '-#format=json' | node -e '
	for (const file of JSON.parse(require("fs").readFileSync(0)).file) {
		for (const service of file.service ?? []) {
			for (const { name, options = {} } of service.method) {
				const stability = options["[triflow.api.v1.stability]"];
				if (stability ? stability === "STABILITY_STABLE" : options["[google.api.http]"]) {
					console.log(`--type=${file.package}.${service.name}.${name}`);
				}
			}
		}
	}')
[ -n "$stable" ] || { echo "$base has no stable RPCs" >&2; exit 1; }

"$buf" build "$dir" $stable --exclude-source-info --output '-#format=json' | node -e '
	const withoutDeprecated = (key, value) => (key === "field" ? value.filter((f) => !f.options?.deprecated) : value);
	console.log(JSON.stringify(JSON.parse(require("fs").readFileSync(0), withoutDeprecated)));' >"$dir/stable.json"
"$buf" build --output "$dir/current.binpb"
"$buf" breaking "$dir/current.binpb" --against "$dir/stable.json" --exclude-imports --config '{"version": "v2", "breaking": {"use": ["FILE"]}}'

# buf does not compare options, which hold the REST paths. Only those of experimental RPCs may be removed.
paths() {
	"$buf" build "$1" --exclude-source-info --output '-#format=json' | node -e '
		for (const file of JSON.parse(require("fs").readFileSync(0)).file) {
			for (const { options = {} } of (file.service ?? []).flatMap((service) => service.method)) {
				const rule = options["[google.api.http]"];
				if (!rule || options["[triflow.api.v1.stability]"] === process.argv[1]) continue;

				for (const binding of [rule, ...(rule.additionalBindings ?? [])]) {
					for (const verb of ["get", "put", "post", "patch", "delete"]) {
						if (binding[verb]) console.log(verb, binding[verb]);
					}
				}
			}
		}' "$2" | sort -u
}

paths "$dir" STABILITY_EXPERIMENTAL >"$dir/paths"
if paths . none | comm -13 - "$dir/paths" | sed 's/^/removed path: /' | grep .; then
	exit 1
fi
