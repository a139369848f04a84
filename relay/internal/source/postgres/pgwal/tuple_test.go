package pgwal

import (
	"bytes"
	"testing"

	"github.com/jackc/pglogrepl"
	"github.com/stretchr/testify/require"
)

func FuzzAppendColumnsAgreesWithPglogrepl(f *testing.F) {
	f.Add([]byte("\x00\x03t\x00\x00\x00\x02abnt\x00\x00\x00\x00"))
	f.Add([]byte("\x00\x01u"))
	f.Add([]byte("\x00\x01t\xff\xff\xff\xffa"))
	f.Add([]byte("\x00\x02n"))
	f.Fuzz(func(t *testing.T, tuple []byte) {
		row, err := appendColumns(nil, tuple)
		if err != nil {
			require.Nil(t, row)
			return
		}
		var want pglogrepl.TupleData
		_, err = want.Decode(tuple)
		require.NoError(t, err)
		require.Len(t, row, len(want.Columns))
		for i, c := range want.Columns {
			require.Equal(t, c.DataType == pglogrepl.TupleDataTypeNull, row[i] == nil)
			require.True(t, bytes.Equal(c.Data, row[i]))
		}
	})
}
