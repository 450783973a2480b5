# Builds and tries the packages. Started by hand with "publish", it also releases them: see docs/internals/releasing.md.
# A tag does not start it, because hosts that update themselves must not see a tag before its files.
name: packages

on:
  pull_request:
    paths: [packaging/**, scripts/**, install.sh, Cargo.*, deny.toml, .github/workflows/packages.yml]
  workflow_dispatch:
    inputs:
      publish:
        description: Release the version in Cargo.toml
        type: boolean

permissions:
  contents: read

concurrency: packages-${{ github.ref }}

defaults:
  run:
    shell: bash

jobs:
  build:
    name: amd64, arm64 and armhf
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    env:
      RUSTUP_TOOLCHAIN: 1.100.1 # the same compiler gives the same bytes
      DEBFULLNAME: ${{ vars.DEBFULLNAME }}
      DEBEMAIL: ${{ vars.DEBEMAIL }}
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - name: Install the tools
        run: |
          rustup toolchain install "$RUSTUP_TOOLCHAIN" --profile minimal
          cargo install --locked cargo-deny@0.19.0
          sudo apt-get update
          sudo apt-get install -y --no-install-recommends musl-tools jq pigz qemu-user \
            gcc-aarch64-linux-gnu libc6-dev-arm64-cross gcc-arm-linux-gnueabihf libc6-dev-armhf-cross \
            lintian debootstrap debian-archive-keyring apt-utils busybox-static
      - run: make deny
      - run: packaging/build-deb.sh amd64 arm64 armhf
      - run: sudo packaging/check
      - uses: actions/upload-artifact@bbbca2ddaa5d8feaa63e36b76fdaad77386f024f # v7.0.0
        with:
          name: dist
          path: dist

  tests:
    if: inputs.publish
    uses: ./.github/workflows/test.yml

  # The jobs that hold a key run no code of any crate.
  release:
    if: inputs.publish
    needs: [build, tests]
    runs-on: ubuntu-24.04
    environment: release
    permissions:
      contents: write
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          fetch-depth: 0 # with the tags, so that a version is released once
          persist-credentials: false
      - uses: actions/download-artifact@3e5f45b2cfb9172054b4087a40e8e0b5a5461e7c # v8.0.1
        with:
          name: dist
          path: dist
      - run: sudo apt-get update && sudo apt-get install -y minisign
      - name: Sign
        env:
          MINISIGN_KEY: ${{ secrets.MINISIGN_KEY }}
          GIT_COMMITTER_NAME: ${{ github.actor }}
          GIT_COMMITTER_EMAIL: ${{ github.actor }}@users.noreply.github.com
        run: |
          (umask 077 && printenv MINISIGN_KEY >"$RUNNER_TEMP/key")
          scripts/publish --key "$RUNNER_TEMP/key" --to signed
      - name: Upload the files, then tag
        env:
          GH_TOKEN: ${{ github.token }}
        run: |
          version=$(scripts/version)
          options=(--draft --target "$GITHUB_SHA" --title "renew $version" --notes-file -)
          [[ $version != *-* ]] || options+=(--prerelease)
          awk '/^## / { section++; next } section == 1' CHANGELOG.md |
            gh release create "v$version" "${options[@]}" "signed/v$version"/*
          gh release edit "v$version" --draft=false

  image:
    name: the image for amd64 and arm64
    needs: [build, release]
    # Without a release it is only built.
    if: ${{ !cancelled() && !failure() }}
    runs-on: ubuntu-24.04
    timeout-minutes: 45
    permissions:
      contents: read
      packages: write
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - uses: actions/download-artifact@3e5f45b2cfb9172054b4087a40e8e0b5a5461e7c # v8.0.1
        with:
          name: dist
          path: dist
      - uses: docker/setup-qemu-action@96fe6ef7f33517b61c61be40b68a1882f3264fb8 # v4.2.0
      - uses: docker/setup-buildx-action@37fe631027851001ddb9b187196cc803df7f5f0e # v4.3.0
      - name: Gather the released files and the tools
        run: |
          for pair in amd64:x86_64 arm64:aarch64; do
            arch=${pair%:*}
            mkdir -p "context/$arch"
            tar -C "context/$arch" --strip-components=1 --wildcards -xzf dist/renew-*-"${pair#*:}".tar.gz \
              '*/bin/renew' '*/share/doc'
            packaging/image/tools "$arch"
            cp -r "target/image/tools-$arch/." "context/$arch"
          done
      - if: inputs.publish
        uses: docker/login-action@4907a6ddec9925e35a0a9e82d7399ccc52663121 # v4.1.0
        with:
          registry: ghcr.io
          username: ${{ github.actor }}
          password: ${{ github.token }}
      - name: Build, and publish a release
        env:
          PUBLISH: ${{ inputs.publish }}
        run: |
          version=$(scripts/version) image=ghcr.io/${GITHUB_REPOSITORY,,}
          options=(--tag "$image:$version")
          [[ $version == *-* ]] || options+=(--tag "$image:latest")
          [[ $PUBLISH != true ]] || options+=(--push)
          docker buildx build --platform linux/amd64,linux/arm64 --file packaging/image/Dockerfile "${options[@]}" \
            --build-arg "VERSION=$version" --build-arg "REVISION=$GITHUB_SHA" \
            --build-arg "SOURCE=$GITHUB_SERVER_URL/$GITHUB_REPOSITORY" context
