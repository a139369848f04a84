package dburl

import (
	"net/url"
	"slices"
	"strings"

	"github.com/postrider/postrider/internal/base/diagnosis"
)

// Drivers spell one parameter as sslMode, ssl-mode or ssl_mode. The names arguments below are
// space-separated lists, matched without case or separators.
var separators = strings.NewReplacer("-", "", "_", "")

func fold(s string) string { return separators.Replace(strings.ToLower(s)) }

func escape(s string) string { return strings.ReplaceAll(url.QueryEscape(s), "+", "%20") }

// unescape takes text that is not valid percent-encoding literally.
func unescape(s string) string {
	if decoded, err := url.PathUnescape(s); err == nil {
		return decoded
	}
	return s
}

// remove deletes the named parameters and passes each to visit.
func (c *conn) remove(names string, visit func(name, value string)) {
	list := strings.Fields(fold(names))
	c.params = slices.DeleteFunc(c.params, func(p string) bool {
		name, value, _ := strings.Cut(p, "=")
		if !slices.Contains(list, fold(name)) {
			return false
		}
		visit(name, unescape(value))
		return true
	})
}

// take deletes the named parameters and returns the last value.
func (c *conn) take(names string) (value string, found bool) {
	c.remove(names, func(_, v string) { value, found = v, true })
	return value, found
}

func (c *conn) ignore(names string) {
	c.remove(names, func(name, _ string) { c.ignored = append(c.ignored, name) })
}

// rename respells the named parameters in place.
func (c *conn) rename(names, to string) {
	list := strings.Fields(fold(names))
	for i, p := range c.params {
		if name, value, ok := strings.Cut(p, "="); ok && slices.Contains(list, fold(name)) {
			c.params[i] = to + "=" + value
		}
	}
}

// get returns the last value of the parameter with exactly this name.
func (c *conn) get(name string) string {
	for _, p := range slices.Backward(c.params) {
		if value, ok := strings.CutPrefix(p, name+"="); ok {
			return unescape(value)
		}
	}
	return ""
}

func (c *conn) set(name, value string) {
	c.take(name)
	c.params = append(c.params, name+"="+escape(value))
}

// reject fails if one of the named parameters is present.
func (c *conn) reject(names, remedy string) (err error) {
	c.remove(names, func(name, _ string) { err = diagnosis.New("parameter "+name+" is not supported", remedy) })
	return err
}

func isNumber(s string) bool { return s != "" && strings.Trim(s, "0123456789") == "" }

// poolParams size and time the application's connection pool. The relay manages its own.
const poolParams = `pool pool_size pool_timeout pool_recycle pool_pre_ping max_overflow connection_limit
	checkout_timeout reaping_frequency idle_timeout max_idle_connection_lifetime max_connection_lifetime
	socket_timeout statement_cache_size prepared_statements reconnect encoding charset characterEncoding
	useUnicode autoReconnect tcpKeepAlive tcpNoDelay serverVersion `

// ignoreTimeZone drops client-side time zones, which only matter if the application computes
// the outbox timestamps itself.
func (c *conn) ignoreTimeZone(names string) {
	c.remove(names, func(name, _ string) {
		c.notices = append(c.notices, "ignoring "+name+"; if your own outbox table stores times in that zone, set outbox.time_zone")
	})
}
