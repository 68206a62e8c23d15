name: test

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

env:
  HALDIR_TEST_REQUIRE: root # Missing rights are a failure.

concurrency:
  group: ${{ github.workflow }}-${{ github.ref }}
  cancel-in-progress: true

jobs:
  test:
    name: ${{ matrix.name }}
    strategy:
      fail-fast: false
      # Together these jobs do the work of .ci/run and several of the release steps.
      # With PACKAGES, test-all doesn't run the linters.
      matrix:
        include:
          - name: short
            run: make test
          - name: newest
            image: golang:latest # the newest Go on the current Debian
            run: make demo test lint
          - name: lint
            run: make lint-all
          - name: sequences
            run: make test-sequences test-moves
          - name: without-root
            run: make test-without-root
          - name: packages
            run: make test-packages
          - name: acceptance
            run: make tools-all test-dr-row
          - name: long-e2e
            run: make --assume-old=test test-all PACKAGES=./test/e2e
          - name: long-stories
            run: make --assume-old=test test-all PACKAGES=./test/stories
          - name: long-suites
            run: make --assume-old=test test-all PACKAGES="$(go list ./test/... | grep -Ev '/(e2e|stories)$' | xargs)"
          - name: long-others
            run: make --assume-old=test test-all PACKAGES="$(go list ./... | grep -v /haldir/test/ | xargs)"
    runs-on: ubuntu-24.04
    timeout-minutes: 40
    # The tests install Debian's packages, need root for network namespaces, and load modules of the runner's kernel.
    container:
      image: ${{ matrix.image || 'golang:1.27-bookworm' }}
      options: --privileged --init
      volumes:
        - /lib/modules:/lib/modules:ro
    steps:
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0 # Compatibility is tested against the commit of the last release.
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - uses: actions/cache@v4
        with:
          path: |
            /go/pkg/mod
            ~/.cache/go-build
            /var/cache/haldir/guest
          key: ${{ matrix.name }}-${{ hashFiles('go.sum', 'Makefile') }}
          restore-keys: ${{ matrix.name }}-
      - run: ${{ matrix.run }}
