// Package differential checks that polling, the log and its snapshot read the same event from the same row.
package differential
