// Package deadletters reads a dead-letter topic and acts on it: which letters are open, replaying them to the
// consumer group that gave them up, discarding them. It owns what the headers of a letter and of an audit record
// mean, and the transaction that does a thing and notes it at once. It refuses to know databases, configuration
// files and how a consumer handles what is replayed.
//
// The topic is its own ledger. A letter is open until an audit record in the same partition says what became of it;
// so an audit record is always newer than its letter, and retention never takes it away first. All who act on one topic
// share one transactional id: who begins later ends what an earlier one had not committed, reads the ledger after
// that, and so never does a thing twice.
package deadletters
