# Builds the packages, images and offline bundle of a tag for x86-64 and ARM64, and drafts its release.
name: release

on:
  push:
    tags: ["v*"]

permissions:
  contents: read

env:
  RUSTUP_TOOLCHAIN: "1.100"

jobs:
  build:
    strategy:
      matrix:
        include:
          - { runner: ubuntu-24.04, arch: amd64 }
          - { runner: ubuntu-24.04-arm, arch: arm64 }
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 240
    permissions:
      contents: read
      packages: write
    steps:
      - uses: actions/checkout@v6
        with: { persist-credentials: false }
      - uses: mamba-org/setup-micromamba@v2
      - run: rustup toolchain install "$RUSTUP_TOOLCHAIN" --profile minimal
      - name: Check that the tag matches the version
        run: test "v$(cargo pkgid --package civilhub | sed 's/.*[#@]//')" = "$GITHUB_REF_NAME"
      - name: Build and test the packages
        run: |
          scripts/common/install.sh debian-archive-keyring
          make package
      - name: Build and push the images
        env:
          ARCH: ${{ matrix.arch }}
          TOKEN: ${{ github.token }}
        run: |
          version=${GITHUB_REF_NAME#v} image=ghcr.io/${GITHUB_REPOSITORY,,}
          docker login ghcr.io --username "$GITHUB_ACTOR" --password-stdin <<<"$TOKEN"
          docker build --tag "civilhub:$version" .
          docker build --tag "civilhub:$version-odbc" --target odbc .
          docker run --rm "civilhub:$version" check
          docker save --output "target/package/civilhub-$version-$ARCH.image.tar" "civilhub:$version" "civilhub:$version-odbc"
          for tag in "$version" "$version-odbc"; do
            docker tag "civilhub:$tag" "$image:$tag-$ARCH"
            docker push "$image:$tag-$ARCH"
          done
      - uses: actions/upload-artifact@v6
        with:
          name: ${{ matrix.arch }}
          path: target/package

  publish:
    needs: build
    runs-on: ubuntu-24.04
    permissions:
      contents: write
      packages: write
    env:
      GH_TOKEN: ${{ github.token }}
    steps:
      - uses: actions/checkout@v6
        with: { persist-credentials: false }
      - uses: mamba-org/setup-micromamba@v2
      - run: rustup toolchain install "$RUSTUP_TOOLCHAIN" --profile minimal
      - uses: actions/download-artifact@v7
        with: { path: target/package, merge-multiple: true }
      - run: make bundle
      - name: Combine the images of both architectures
        run: |
          version=${GITHUB_REF_NAME#v} image=ghcr.io/${GITHUB_REPOSITORY,,}
          docker login ghcr.io --username "$GITHUB_ACTOR" --password-stdin <<<"$GH_TOKEN"
          for tag in "$version" "$version-odbc"; do
            docker buildx imagetools create --tag "$image:$tag" "$image:$tag-amd64" "$image:$tag-arm64"
          done
      - name: Draft the release
        run: >-
          gh release create "$GITHUB_REF_NAME" --draft --notes "See CHANGELOG.md for the upgrade steps."
          target/package/*.deb target/package/*.rpm target/civilhub-*-offline.tar*
