package mysql

import "strings"

// keepTimes extends the assignments of an UPDATE so that ON UPDATE CURRENT_TIMESTAMP does not overwrite
// a time that the relay reads. Assigning a column to itself turns the automatic update off.
func (l *layout) keepTimes(sets string) string {
	for _, name := range l.catalog.preserved {
		if c := col(name); !strings.Contains(sets, c+" = ") {
			sets += ", " + c + " = " + c
		}
	}
	return sets
}
