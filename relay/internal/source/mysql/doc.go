// Package mysql opens an outbox table in MySQL or MariaDB as an event.Store and event.Admin. It is a driver of the relay's
// one table store, and has what is particular to these servers: the URL and session, the catalog, the scan, claims, marks
// and the table lock.
//
// Every read begins at the oldest new row of the index that gives them in order, and is one statement:
// nothing is concluded from an id, since ids are handed out before they commit. Rows are locked and
// marked by primary key in READ COMMITTED, so that no gap is ever locked against a service's INSERT.
// Indexes are forced: on a table whose statistics are old, both servers would rather walk the primary
// key over all sent rows than the index of new ones.
package mysql
