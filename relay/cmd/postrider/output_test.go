package main

import (
	"bytes"
	"encoding/json"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/text/advice"
)

// TestTable_Aligns: columns stand below each other at a terminal, where Chinese takes two places and an accent none.
func TestTable_Aligns(t *testing.T) {
	t.Parallel()
	var out bytes.Buffer
	table := newTable(&out)
	table.header("KEY", "STATUS", "WHY")
	table.row("订单-一", "DEAD", "消息太大")
	table.row("ORD-10001", "NEW", "")
	table.row("e\u0301", "SENT", "x")
	table.row("a line of its own, as long as it likes")
	require.NoError(t, table.flush())
	require.Equal(t, strings.Join([]string{
		"KEY        STATUS  WHY",
		"订单-一    DEAD    消息太大",
		"ORD-10001  NEW",
		"e\u0301          SENT    x",
		"a line of its own, as long as it likes", "",
	}, "\n"), out.String())
	require.Equal(t, "消息…", cut("消息太大", 6))
	require.Equal(t, "消息太大", cut("消息太大", 8))
}

// TestOutput_LeavesTheTerminalAlone: what others wrote cannot rewrite the screen, in whatever form it is shown; JSON reads back
// as it was.
func TestOutput_LeavesTheTerminalAlone(t *testing.T) {
	t.Parallel()
	const evil = "a\x1b[2J\x7f\u009b31m\u202eb"
	require.Equal(t, `a\x1b[2J\x7f\x9b31m\u202eb`, printable(evil))
	require.Equal(t, `\x80\xffA`, printable("\x80\xffA"), "bytes that are no text")
	var out bytes.Buffer
	require.NoError(t, printJSON(&out, evil))
	require.Equal(t, `"a\u001b[2J\u007f\u009b31m\u202eb"`+"\n", out.String())
	var back string
	require.NoError(t, json.Unmarshal(out.Bytes(), &back))
	require.Equal(t, evil, back)
	out.Reset()
	require.Equal(t, exitNotFound, report(&out, &diagnosis.Diagnosis{Kind: diagnosis.NotFound, Thing: "event " + evil}, advice.Invocation{}))
	require.Contains(t, out.String(), `event a\x1b[2J`)
}

// TestContents_AsTheyAre: a payload that is no text is not bent into it, and what is empty is there all the same.
func TestContents_AsTheyAre(t *testing.T) {
	t.Parallel()
	for payload, want := range map[string]string{
		"你好":       `{"headers":{},"payload":"你好"}`,
		"":         `{"headers":{},"payload":""}`,
		"\x00\xff": `{"headers":{},"payload_base64":"AP8="}`,
	} {
		got, err := json.Marshal(contentsOf([]byte(payload), nil))
		require.NoError(t, err)
		require.Equal(t, want, string(got))
	}
	got, err := json.Marshal(contentsOf(nil, nil))
	require.NoError(t, err)
	require.JSONEq(t, `{"headers":{}}`, string(got))
	got, err = json.Marshal(contents{})
	require.NoError(t, err)
	require.JSONEq(t, `{}`, string(got), "nothing without --payload")
}
