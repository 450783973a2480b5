# Publishes the manual under /manual/ on GitHub Pages. A deployment replaces the whole site, so the apt
# repository is built here too: see docs/internals/releasing.md.
name: book

on:
  push:
    branches: [main]
    paths: ["docs/**", "**.md", book.toml, scripts/book, .github/workflows/book.yml]
  workflow_run:
    workflows: [packages]
    types: [completed]
    branches: [main]
  workflow_dispatch:

permissions:
  contents: read

concurrency: book

defaults:
  run:
    shell: bash

jobs:
  # A job of its own, so that mdBook never runs beside the signing key.
  build:
    if: github.event.workflow_run.event != 'pull_request'
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - run: make book
      - uses: actions/upload-artifact@bbbca2ddaa5d8feaa63e36b76fdaad77386f024f # v7.0.0
        with:
          name: manual
          path: target/book

  publish:
    needs: build
    runs-on: ubuntu-24.04
    environment: github-pages
    permissions:
      contents: read
      pages: write
      id-token: write
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - id: pages
        uses: actions/configure-pages@983d7736d9b0ae728b81ab479565c72886d7745b # v5.0.0
      - run: sudo apt-get update && sudo apt-get install -y apt-utils minisign
      - name: Fetch and verify the packages of the last twenty releases
        env:
          GH_TOKEN: ${{ github.token }}
          PUBLIC_KEY: ${{ vars.MINISIGN_PUBLIC_KEY }}
        run: |
          mkdir dist
          gh release list --exclude-drafts --exclude-pre-releases --limit 20 --json tagName --jq '.[].tagName' |
            while read -r tag; do
              gh release download "$tag" --dir "$tag" --pattern '*.deb' --pattern 'SHA256SUMS*'
              minisign -V -P "$PUBLIC_KEY" -m "$tag/SHA256SUMS"
              (cd "$tag" && diff <(sha256sum -- *.deb) <(grep '\.deb$' SHA256SUMS))
              mv "$tag"/*.deb dist
            done
      - name: Sign the repository
        if: hashFiles('dist/*') != ''
        env:
          APT_KEY: ${{ secrets.APT_KEY }}
          URL: ${{ steps.pages.outputs.base_url }}
        run: |
          printenv APT_KEY | gpg --batch --import
          key=$(gpg --list-secret-keys --with-colons | awk -F: '$1 == "fpr" && !seen++ { print $10 }')
          packaging/apt-repo --key "$key" --to _site --url "$URL"
      - uses: actions/download-artifact@3e5f45b2cfb9172054b4087a40e8e0b5a5461e7c # v8.0.1
        with:
          name: manual
          path: _site/manual
      - uses: actions/upload-pages-artifact@fc324d3547104276b827a68afc52ff2a11cc49c9 # v5.0.0
      - uses: actions/deploy-pages@cd2ce8fcbc39b97be8ca5fce6e763baed58fa128 # v5.0.0
