name: ci
on:
  push:
    branches: [main]
  pull_request:
permissions:
  contents: read
jobs:
  gate:
    runs-on: ubuntu-latest
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v7
      - uses: ./.github/actions/languages
      - uses: actions/cache@v6
        with:
          path: |
            ~/.cargo/registry
            ~/.cargo/git
            target
          key: ${{ runner.os }}-gate-${{ hashFiles('Cargo.lock') }}
      - run: .ci/run
      - uses: actions/upload-artifact@v7
        if: failure()
        with:
          name: trial-runs
          path: |
            trial-runs
            target/tmp/scenarios
          if-no-files-found: ignore
  platforms:
    strategy:
      fail-fast: false
      matrix:
        runner: [ubuntu-24.04-arm, macos-15]
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v7
      - uses: ./.github/actions/languages
      - run: cargo run --locked -- run scenarios/tour
      - if: runner.os == 'Linux'
        run: |
          sudo sysctl kernel.apparmor_restrict_unprivileged_userns=0
          target/debug/trial doctor
          scenarios/programs/install python
          target/debug/trial run scenarios/programs/python-faulty.toml --exec
      - run: cargo test --workspace --locked --no-fail-fast
  oldest-rust:
    runs-on: ubuntu-latest
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v7
      - name: Install the Rust version that Cargo.toml names
        run: |
          version=$(sed -n 's/^rust-version = "\(.*\)"/\1/p' Cargo.toml)
          rustup toolchain install --profile minimal "$version"
          rustup override set "$version"
      - run: cargo run --locked -- run scenarios/tour
      - run: cargo test --workspace --locked
  # Advisories come over the network, and cargo-deny takes minutes to compile, so it is not part of the gate.
  deny:
    runs-on: ubuntu-latest
    steps:
      - uses: actions/checkout@v7
      - uses: EmbarkStudios/cargo-deny-action@v2
