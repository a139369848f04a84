package debezium

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestReadSkipsCommentsInJSON(t *testing.T) {
	const object = `{"url": "http://a/*b*/#c", // "quoted"` + "\n" + `/* one` + "\n" + `two */ "text": "\"// x"}`
	for _, first := range []string{"", "// POST /connectors\r\n", "# orders.json\n", "/* { */"} {
		settings, _, err := Read(strings.NewReader(first+object), "")
		require.NoError(t, err)
		require.Equal(t, map[string]string{"url": "http://a/*b*/#c", "text": `"// x`}, settings)
	}
	_, _, err := Read(strings.NewReader("/*\n*/\n{,}"), "")
	require.ErrorContains(t, err, "line 3")
	_, _, err = Read(strings.NewReader(`curl -d '{"connector.class": "x"}'`), "")
	require.ErrorContains(t, err, "has text around its JSON")
}
