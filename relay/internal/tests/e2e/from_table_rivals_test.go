package e2e

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// execPortable runs a statement that is written for MySQL, with BLOB, DATETIME and x'00', on any server.
func (r *rig) execPortable(statement string) {
	if r.isPostgres() {
		statement = strings.NewReplacer("`", `"`, "BLOB", "bytea", "DATETIME", "timestamptz", "x'", `'\x`).Replace(statement)
	}
	r.exec(statement)
}

// offeredSetting returns the first flag for the key among the answers that config init offers for the table messages.
func (r *rig) offeredSetting(key string, args ...string) string {
	_, stderr, code := r.run(append([]string{"config", "init", "--from-table", "messages"}, args...)...)
	require.Equal(r.t, 2, code, stderr)
	offered := regexp.MustCompile(`--set '?(` + key + `=[^'\n]*)`).FindStringSubmatch(stderr)
	require.NotNil(r.t, offered, stderr)
	return "--set=" + offered[1]
}

// adoptMessages generates a configuration for the table messages, drains it, and describes the records.
func (r *rig) adoptMessages(args ...string) (records []string) {
	r.initFromTable("postrider.yaml", "messages", args...)
	r.set("config", "postrider.yaml")
	r.ok("schema", "apply")
	r.ok("run", "--until-drained")
	for _, record := range r.records() {
		records = append(records, fmt.Sprintf("%s=%x %s", record.Key, record.Value, header(record, "content-type")))
	}
	return records
}

func TestFromTable_PartitionKeyDoesNotReplaceTheKey(t *testing.T) {
	t.Parallel()
	eachDatabase(t, nil, func(t *testing.T, r *rig) {
		r.execPortable("CREATE TABLE messages (id bigint PRIMARY KEY, message BLOB, `key` BLOB, partition_key varchar(40))")
		r.execPortable(`INSERT INTO messages VALUES (1, '{}', 'line-1', 'order-1'), (2, '{}', 'line-2', 'order-1'),
			(3, NULL, 'line-1', 'order-1')`)
		got := r.adoptMessages(r.offeredSetting("outbox.columns.message_key"), "--set=relay.after_send=delete")
		require.ElementsMatch(t, []string{"line-1=7b7d application/json", "line-2=7b7d application/json", "line-1= application/json"}, got)
	})
}

func TestFromTable_RowsWithEitherSentTimeAreNotPublishedAgain(t *testing.T) {
	t.Parallel()
	eachDatabase(t, nil, func(t *testing.T, r *rig) {
		r.execPortable("CREATE TABLE messages (id bigint PRIMARY KEY, message BLOB, `key` BLOB, " +
			"send_immediately boolean, sent_immediately DATETIME, sent_scheduled DATETIME)")
		const direct, polled, unsent = "CURRENT_TIMESTAMP, NULL", "NULL, CURRENT_TIMESTAMP", "NULL, NULL"
		for i, times := range []string{direct, direct, direct, polled, polled, unsent, unsent, unsent} {
			r.execPortable(fmt.Sprintf("INSERT INTO messages VALUES (%d, x'00ff0%[1]d', 'k', true, %s)", i+1, times))
		}
		const marker, binary = "--set=outbox.columns.sent_at=sent_scheduled", " application/octet-stream"
		got := r.adoptMessages(marker, r.offeredSetting("outbox.where", marker))
		require.Equal(t, []string{"k=00ff06" + binary, "k=00ff07" + binary, "k=00ff08" + binary}, got)
	})
}
