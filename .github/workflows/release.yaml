# Tests a tag such as v1.2.3, and then signs and publishes its archives, image and Helm chart.
name: Release

on:
  push:
    tags: ["v[0-9]+.[0-9]+.[0-9]+", "v[0-9]+.[0-9]+.[0-9]+-*"]

permissions:
  contents: read

jobs:
  test:
    uses: ./.github/workflows/pull-request.yaml

  release:
    needs: test
    permissions:
      contents: write # create the release
      packages: write # push the image and the chart
      id-token: write # sign with the identity of this workflow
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
          node-version: 26
      - uses: azure/setup-helm@v4
        with:
          version: v4.2.0
      - uses: sigstore/cosign-installer@v4.0.0

      # Image names must be in lower case.
      - name: Name the image
        run: echo "IMAGE=${REGISTRY:?set this repository variable to the host of the container registry}/${GITHUB_REPOSITORY,,}" >> "$GITHUB_ENV"

      - name: Log in to the registry
        env:
          TOKEN: ${{ github.token }}
        run: |
          docker login "$REGISTRY" --username "$GITHUB_ACTOR" --password-stdin <<< "$TOKEN"
          helm registry login "$REGISTRY" --username "$GITHUB_ACTOR" --password-stdin <<< "$TOKEN"

      - name: Build the release
        run: |
          make release IMAGE="$IMAGE" VERSION="$GITHUB_REF_NAME" SOURCE="$GITHUB_SERVER_URL/$GITHUB_REPOSITORY"
          echo "DIGEST=$(jq -r '.manifests[0].digest' dist/image/index.json)" >> "$GITHUB_ENV"

      - name: Push the image and the chart
        run: make image chart PUSH=1 IMAGE="$IMAGE" VERSION="$GITHUB_REF_NAME" SOURCE="$GITHUB_SERVER_URL/$GITHUB_REPOSITORY"

      # The checksums cover all files of the release, including the chart.
      - name: Sign the checksums and the image
        run: |
          cosign sign-blob --yes --bundle dist/release/SHA256SUMS.sigstore.json dist/release/SHA256SUMS
          cosign sign --yes "$IMAGE@$DIGEST"

      - name: Create the release
        env:
          GH_TOKEN: ${{ github.token }}
          GH_REPO: ${{ github.repository }}
        run: |
          cat > notes.md <<NOTES
          Unpack the archive for your platform and follow its README.md, or install the chart:

              helm install triflow oci://$IMAGE/charts/triflow --version ${GITHUB_REF_NAME#v} --namespace triflow --create-namespace

          To verify the downloaded files:

              cosign verify-blob --bundle SHA256SUMS.sigstore.json --certificate-identity $GITHUB_SERVER_URL/$GITHUB_WORKFLOW_REF --certificate-oidc-issuer https://token.actions.githubusercontent.com SHA256SUMS
              sha256sum --check --ignore-missing SHA256SUMS
          NOTES
          gh release create "$GITHUB_REF_NAME" dist/release/* --verify-tag --notes-file notes.md \
            --prerelease=${{ contains(github.ref_name, '-') }}
