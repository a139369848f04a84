package dburl

import (
	"regexp"
	"strings"
)

var pragma = regexp.MustCompile(`^_pragma=(\w+)[(=](\w+)\)?$`)

func (c *conn) sqlite() {
	if strings.HasPrefix(c.address, "///./") {
		c.notices = append(c.notices, "sqlite:/// starts an absolute path, unlike in SQLAlchemy; use sqlite:file.db for a relative one")
	}
	for i, p := range c.params {
		if m := pragma.FindStringSubmatch(unescape(p)); m != nil {
			c.params[i] = m[1] + "=" + m[2]
		}
	}
	c.rename("_busy_timeout", "busy_timeout")
	if timeout := c.get("busy_timeout"); isNumber(timeout) && timeout != "0" {
		c.set("busy_timeout", timeout+"ms")
	}
	c.rename("_synchronous _sync", "synchronous")
	if mode := c.get("mode"); mode == "rw" || mode == "rwc" {
		c.ignore("mode")
	}
	c.ignore(poolParams + "timeout cache cache_size journal_mode journal foreign_keys fk txlock time_format loc check_same_thread")
}
