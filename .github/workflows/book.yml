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
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - run: make book
      - uses: actions/upload-artifact@v4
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
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - id: pages
        uses: actions/configure-pages@v5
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
      - uses: actions/download-artifact@v4
        with:
          name: manual
          path: _site/manual
      - uses: actions/upload-pages-artifact@v3
      - uses: actions/deploy-pages@v4
