package dburl

import (
	"strings"

	"github.com/postrider/postrider/internal/base/diagnosis"
)

// RowImage is the parameter of a MySQL or MariaDB URL that keeps payloads out of the binlog when rows are marked or pruned.
const RowImage = "binlog_row_image"

// normalizeRowImage accepts the value in any case, and in the quotes that a Go DSN has around a server's setting.
func (c *conn) normalizeRowImage() error {
	c.rename(RowImage, RowImage)
	if c.get(RowImage) == "minimal" {
		return nil
	}
	switch value, found := c.take(RowImage); {
	case strings.EqualFold(strings.Trim(value, `'"`), "minimal"):
		c.set(RowImage, "minimal")
	case found:
		return diagnosis.New("parameter "+RowImage+" can only be minimal", "write "+RowImage+"=minimal, or remove it to keep the server's setting")
	}
	return nil
}

// HasMinimalRowImage reports whether a connection string has binlog_row_image=minimal.
func HasMinimalRowImage(raw string) bool {
	c, err := parse(trim(raw))
	return err == nil && c.normalizeRowImage() == nil && c.get(RowImage) != ""
}

// WithoutRowImage removes that parameter from a normalized URL.
func WithoutRowImage(normalized string) string {
	c, err := parse(normalized)
	if err != nil || c.get(RowImage) == "" {
		return normalized
	}
	c.take(RowImage)
	return c.url()
}
