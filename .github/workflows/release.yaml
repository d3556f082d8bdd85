# Publishes the binaries, the image and the Helm chart of a tag such as v1.2.3.
name: Release

on:
  push:
    tags: ["v[0-9]+.[0-9]+.[0-9]+", "v[0-9]+.[0-9]+.[0-9]+-*"]

permissions:
  contents: write # create the release
  packages: write # push the image and the chart

jobs:
  release:
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    env:
      REGISTRY: ${{ vars.REGISTRY }}
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/setup-go@v6
        with:
          go-version-file: go.work
          cache: false
      - uses: actions/setup-node@v5
        with:
          node-version: 22
      - uses: azure/setup-helm@v4
        with:
          version: v4.2.0

      # Image names must be in lower case.
      - name: Name the image
        run: echo "IMAGE=${REGISTRY:?set this repository variable to the host of the container registry}/${GITHUB_REPOSITORY,,}" >> "$GITHUB_ENV"

      - name: Log in to the registry
        env:
          TOKEN: ${{ github.token }}
        run: |
          docker login "$REGISTRY" --username "$GITHUB_ACTOR" --password-stdin <<< "$TOKEN"
          helm registry login "$REGISTRY" --username "$GITHUB_ACTOR" --password-stdin <<< "$TOKEN"

      - name: Build the binaries
        run: make release VERSION="$GITHUB_REF_NAME"

      - name: Push the image and the chart
        run: make image chart PUSH=1 IMAGE="$IMAGE" VERSION="$GITHUB_REF_NAME" SOURCE="$GITHUB_SERVER_URL/$GITHUB_REPOSITORY"

      - name: Create the release
        env:
          GH_TOKEN: ${{ github.token }}
          GH_REPO: ${{ github.repository }}
        run: |
          gh release create "$GITHUB_REF_NAME" dist/triflow-* dist/SHA256SUMS --verify-tag \
            --prerelease=${{ contains(github.ref_name, '-') }} \
            --notes "helm install triflow oci://$IMAGE/charts/triflow --version ${GITHUB_REF_NAME#v} --namespace triflow --create-namespace"
