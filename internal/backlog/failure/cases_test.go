package failure

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/postrider/postrider/outbox"
)

type errorCase struct {
	Database, SQLState, Routine, Message, Detail, Constraint, Cause, Text string
	Code                                                                  int
}

func (c errorCase) err() error {
	if c.Code != 0 {
		return fmt.Errorf("Error %d (%s): %s", c.Code, cmp.Or(c.SQLState, "HY000"), c.Message)
	}
	return &pgconn.PgError{Severity: "ERROR", Code: c.SQLState, Routine: c.Routine, Message: c.Message, Detail: c.Detail, ConstraintName: c.Constraint}
}

func sharedCases(t testing.TB) (cases struct {
	Postgres, MySQL, SQLite []errorCase
	Reduced                 []errorCase `json:"reduced_errors"`
},
) {
	text, err := os.ReadFile("../../../sdk/failure-cases.json")
	if err = cmp.Or(err, json.Unmarshal(text, &cases)); err != nil {
		t.Fatal(err)
	}
	return cases
}

func TestCause_IsThatOfTheSharedCases(t *testing.T) {
	names := map[cause]string{database: "database", readOnly: "database", privilege: "database", either: "timeout", disconnect: "disconnect", event: "event"}
	cases := sharedCases(t)
	for dialect, cases := range map[outbox.Dialect][]errorCase{outbox.Postgres: cases.Postgres, outbox.MySQL: cases.MySQL, outbox.SQLite: cases.SQLite} {
		for _, c := range cases {
			err := c.err()
			if dialect == outbox.SQLite {
				err = errors.New(c.Message)
			}
			if got := names[(Attempt{Dialect: dialect, Phase: Handler, Err: fmt.Errorf("reserve: %w", err)}).cause()]; got != c.Cause {
				t.Errorf("%s, %v: got %s, want %s", dialect, err, got, c.Cause)
			}
		}
	}
}

func TestReduce_KeepsOnlyTheCodeAndTheHandlersWords(t *testing.T) {
	for _, c := range sharedCases(t).Reduced {
		err := c.err()
		reduced := Reduce(errors.Join(fmt.Errorf("reserve: %w; gave up", err), errors.New("and more")))
		if want := "reserve: " + c.Text + "; gave up\nand more"; reduced.Error() != want || !errors.Is(reduced, err) {
			t.Errorf("got %q, want %q", reduced, want)
		}
		code, _, _ := strings.Cut(c.Text, ",")
		if copied := Reduce(errors.New("reserve: " + err.Error())).Error(); !strings.HasPrefix(copied, "reserve: "+code) || strings.Contains(copied, "hush") {
			t.Errorf("got %q for a copy of %q", copied, err)
		}
	}
	for _, err := range []error{errors.New("Error 4041: no such account"), errors.New("HTTP: 503"),
		&pgconn.PgError{Severity: "ERROR", Code: "42501", Message: "permission denied for table items"}} {
		if got := Reduce(err).Error(); got != err.Error() {
			t.Errorf("%q became %q", err, got)
		}
	}
}

func FuzzReduce(f *testing.F) {
	for _, c := range sharedCases(f).Reduced {
		f.Add(c.err().Error())
	}
	f.Fuzz(func(t *testing.T, text string) {
		const secret = "S3CR3T"
		err := &pgconn.PgError{Severity: "ERROR", Code: "22P02", Message: text + secret}
		if got := Reduce(fmt.Errorf("%s: %w", text, err)).Error(); strings.Contains(got, secret) && !strings.Contains(text, secret) {
			t.Errorf("got %q", got)
		}
	})
}
