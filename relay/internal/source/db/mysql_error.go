//go:build !postrider_slim

package db

import (
	"errors"
	"slices"

	driver "github.com/go-sql-driver/mysql"
)

// IsMySQLError reports whether err is a MySQL or MariaDB error with one of the numbers.
func IsMySQLError(err error, numbers ...uint16) bool {
	var my *driver.MySQLError
	return errors.As(err, &my) && slices.Contains(numbers, my.Number)
}
