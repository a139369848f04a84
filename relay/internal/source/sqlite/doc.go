// Package sqlite opens an outbox table in a SQLite file as an event.Store and event.Admin. It is a driver of the relay's
// one table store, and has what is particular to SQLite: the file's URL, its write-ahead log, the catalog, the scan,
// claims, marks and the table lock.
//
// A file has one writer at a time, so each write here is one short IMMEDIATE transaction, and reads
// are snapshots of the write-ahead log that block nobody. Every read begins at the oldest new row:
// nothing is concluded from an id, so that a row which commits after a later one is not passed over.
package sqlite
