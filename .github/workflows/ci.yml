name: CI

on:
  push:
    branches: [main]
  pull_request:
  schedule:
    - cron: "17 3 * * 1"
  workflow_dispatch:

permissions:
  contents: read

# A newer push replaces a pull request's run. Every other run has its own changes to cover.
concurrency:
  group: ci-${{ github.event.pull_request.number || github.run_id }}
  cancel-in-progress: true

jobs:
  ci:
    runs-on: ubuntu-24.04
    timeout-minutes: 240
    # .ci/run needs Debian's packages. The tests create namespaces and cgroups, and mount overlays
    # in /tmp, which therefore cannot be an overlay itself.
    container:
      image: node:26-bookworm
      options: --privileged --init --cgroupns=host
      volumes:
        - /tmp
    steps:
      - uses: actions/checkout@v6
        with:
          fetch-depth: 0
          persist-credentials: false
      - uses: mamba-org/setup-micromamba@v3
        with:
          init-shell: none
      - name: Run .ci/run
        env:
          BASE: ${{ github.event.pull_request.base.sha || github.event.before }}
        # Scheduled and manual runs have no base, and a force push may have removed it.
        run: |
          git config --global --add safe.directory "$PWD"
          if git rev-parse -q --verify "$BASE^{commit}"; then
            .ci/run --since "$BASE"
          else
            .ci/run --full
          fi
      - name: Report flaky tests
        if: ${{ !cancelled() && hashFiles('.ci/flaky.log') != '' }}
        run: |
          echo "::warning::Some tests passed in only one of two runs. See the summary."
          { printf '## Flaky tests\n\n' && sed 's/^/    /' .ci/flaky.log; } >>"$GITHUB_STEP_SUMMARY"
      - uses: actions/upload-artifact@v7
        if: ${{ !cancelled() }}
        with:
          name: flaky-tests
          path: |
            .ci/flaky.log
            .ci/evidence
          include-hidden-files: true
          if-no-files-found: ignore
