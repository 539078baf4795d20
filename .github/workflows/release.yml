# Publishes a tag such as v0.1.0 under the repository that runs this: the image and the chart in its container registry, and
# all files as a release.
name: Release

on:
  push:
    tags: ["v[0-9]*"]

permissions:
  contents: read

jobs:
  test:
    runs-on: ubuntu-24.04
    timeout-minutes: 150
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - run: cargo xtask test --quick

  publish:
    needs: test
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    # The image takes bash, busybox and the CA certificates from Debian's packages.
    container: rust:1.100-bookworm
    permissions:
      contents: write
      packages: write
    env:
      GH_TOKEN: ${{ github.token }}
      REGISTRY: ghcr.io
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: azure/setup-helm@v4
      - name: Install the tools
        run: |
          git config --global --add safe.directory "$GITHUB_WORKSPACE"
          apt-get update
          apt-get install --yes --no-install-recommends \
            gcc-aarch64-linux-gnu gh libc6-dev-arm64-cross musl-tools qemu-user-static skopeo
      - name: Log in
        run: |
          echo "$GH_TOKEN" | skopeo login "$REGISTRY" --username "$GITHUB_ACTOR" --password-stdin
          echo "$GH_TOKEN" | helm registry login "$REGISTRY" --username "$GITHUB_ACTOR" --password-stdin
      - name: Build, and push the image and the chart
        run: cargo xtask release "$GITHUB_REF_NAME" "$REGISTRY/$GITHUB_REPOSITORY" --push
      - name: Publish the files
        run: |
          case $GITHUB_REF_NAME in *-*) prerelease=true ;; *) prerelease=false ;; esac
          gh release create "$GITHUB_REF_NAME" target/release-files/* --repo "$GITHUB_REPOSITORY" \
            --title "$GITHUB_REF_NAME" --notes-file target/release-work/notes.md --prerelease="$prerelease"
