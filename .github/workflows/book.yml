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
      - uses: actions/checkout@11d5960a326750d5838078e36cf38b85af677262 # v4.4.0
        with:
          persist-credentials: false
      - run: make book
      - uses: actions/upload-artifact@ea165f8d65b6e75b540449e92b4886f43607fa02 # v4.6.2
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
      - uses: actions/checkout@11d5960a326750d5838078e36cf38b85af677262 # v4.4.0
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
      - uses: actions/download-artifact@d3f86a106a0bac45b974a628896c90dbdf5c8093 # v4.3.0
        with:
          name: manual
          path: _site/manual
      - uses: actions/upload-pages-artifact@7b1f4a764d45c48632c6b24a0339c27f5614fb0b # v4.0.0
      - uses: actions/deploy-pages@d6db90164ac5ed86f2b6aed7e0febac5b3c0c03e # v4.0.5
