# Run by dev/test with the version in dev/versions.sh. Which package may import which is held by a
# test over `go list`, which sees the whole graph, so depguard is not needed. contextcheck is left out: it
# reports each function that takes no context on purpose (logging, shutdown, a session that outlives
# the call that began it).
version: "2"

run:
  timeout: 10m

linters:
  default: none
  enable:
    - bodyclose
    - errcheck
    - errorlint
    - govet
    - ineffassign
    - misspell
    - noctx
    - nolintlint
    - revive
    - rowserrcheck
    - sqlclosecheck
    - staticcheck
    - unconvert
    - unused

  settings:
    errcheck:
      exclude-functions:
        # Output for people: when the terminal or the pipe is gone there is nobody left to tell.
        - fmt.Fprint
        - fmt.Fprintf
        - fmt.Fprintln
        # After a failed statement, rolling back can only repeat the error that is being returned; after
        # a commit it returns sql.ErrTxDone by design.
        - (*database/sql.Tx).Rollback
        - (github.com/jackc/pgx/v5.Tx).Rollback
        # What was read is complete or its error was seen; closing adds nothing.
        - (*database/sql.Rows).Close
        - (*database/sql.DB).Close
        - (*database/sql.Conn).Close
        - (*os.File).Close
        - (*database/sql.Stmt).Close
    misspell:
      ignore-rules: [consumersim] # a package
    nolintlint:
      require-explanation: true
      require-specific: true
    revive:
      rules:
        - name: exported
        - name: package-comments
    staticcheck:
      checks: [all]

  exclusions:
    # Generated files are rewritten, not corrected.
    generated: strict
    rules:
      # An error may begin with the exported field that it is about: "Options.Table: …".
      - linters: [staticcheck]
        text: ST1005
        source: '"Options\.'
      # A test asserts on the errors it is about; what else it closes, signals or waits for is thrown away
      # with it.
      - path: (_test\.go|relay/internal/tests/relaytest/)
        linters: [errcheck]
      # Misspelt keys are what these tests are about.
      - path: (relay/internal/config/.*|near_miss|misspellings)_test\.go
        linters: [misspell]
      # Suggestions of another way to write a condition that is read more easily as it stands.
      - path: _test\.go
        linters: [staticcheck]
        text: (QF1001|QF1008|QF1010|ST1023)
      # Tests start without a request's context; those that need one use t.Context.
      - path: _test\.go
        linters: [noctx]
      # The names of a test package's helpers are read in that package only.
      - path: _test\.go
        linters: [revive]

issues:
  # Every finding is shown: a limit hides the fourth of a kind until the first three are gone.
  max-issues-per-linter: 0
  max-same-issues: 0
