package sqlstore

// UnsetTime is the condition that a time, cast to text, is NULL or one of the zero times that some writers store.
func UnsetTime(text string) string {
	return "coalesce(substr(" + text + ", 1, 5), '') IN ('', '0', '0000-', '0001-', '1000-', '1969-', '1970-', '-infi')"
}
