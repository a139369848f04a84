// Package pgscan decides which rows of a PostgreSQL outbox table to read next, and which of them may be returned. It is
// a state machine over row ids and keys. The driver runs the SQL, behind the Source interface.
//
// Ids are allocated before their transactions commit, so a cursor over ids alone loses rows. A Scanner reads in id order
// and remembers the gaps: the ids that were missing when the cursor passed. Every writer holds the table's ROW EXCLUSIVE
// lock from before it allocates an id until it ends, so only the transactions that hold that lock after a gap was seen
// can fill it. When one of these holders ends, the gap is read again. When none is left, one more read in a newer
// snapshot decides. If the driver finds that ids are not allocated that way, it sets Options.Unordered.
//
// A Fetch (scanner.go) makes one or two requests (source.go), selects what to return (selection.go), and records the
// rest in the tracker (tracker.go). A key is blocked while the relay's gate holds it back; its head is the blocking row.
// The forward read is the query for rows above the cursor, and a replay rereads the skipped rows of a reopened key.
// Scheduled events are read apart, by due time (scheduled.go). Other rows that are not due keep their place (delayed.go).
//
// # Invariants
//
//  1. A gap is never forgotten by age, and a Fetch that fails skips nothing.
//  2. Gaps are read after the forward read, in a newer snapshot. If the forward read saw an event, the earlier
//     events of its key had committed, so they are visible in that snapshot.
//  3. The second request can see commits that the first one's locks did not reflect, so it reads the locks again. A row
//     that it found is returned only if no lower gap that it left unread may have been filled by then.
//  4. Nothing from the forward read is returned before everything that is ready below the cursor.
//  5. The rows of a reopened key come from its replay first. Until that has caught up, the forward read skips them.
//
// # Goroutines
//
// The package starts none. Fetch must not run concurrently with itself, but the settlers and the driver's sweep call
// the Scanner during a Fetch. One mutex guards all of its state, and is released while the Source runs.
package pgscan
