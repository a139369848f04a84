// Package app runs the relay inside a Go service. [Embed] takes the settings of the postrider command, and gives
// the same guarantees.
//
// The build tag postrider_slim makes a service that uses PostgreSQL smaller. It leaves out MySQL, MariaDB, SQLite,
// MSK IAM, JKS and PKCS12 stores, and the console; [Embed] rejects a setting that needs one of them.
package app
