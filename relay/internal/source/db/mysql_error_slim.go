//go:build postrider_slim

package db

// IsMySQLError is always false without the MySQL driver.
func IsMySQLError(error, ...uint16) bool { return false }
