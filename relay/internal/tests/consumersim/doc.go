// Package consumersim runs whole consumers of inbox/consumer, unchanged, in virtual time: over an in-process cluster, a
// network in memory and a real SQLite file, with faults drawn from a seed; afterwards the promises are held against the
// database, the dead letters and the group's offsets.
//
// It owns the scenarios, the faults and the promises. It refuses to know how the consumer keeps them. All of it is tests,
// built with -tags synctests (../sim/README.md).
package consumersim
