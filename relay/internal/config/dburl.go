package config

import (
	"net/url"
	"slices"
	"strings"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/source/db/dburl"
)

// parseDatabaseURL checks a database URL. The reason never holds any part of the value, since a URL
// that cannot be read may have its password anywhere.
func parseDatabaseURL(raw string) (*url.URL, error) {
	raw, _, err := dburl.Normalize(raw)
	if err != nil {
		return nil, err
	}
	scheme, rest, _ := strings.Cut(raw, ":")
	if scheme == "sqlite" {
		if strings.TrimPrefix(rest, "//") == "" {
			return nil, diagnosis.New("has no file name", "use sqlite:file.db")
		}
		if strings.Contains(rest, ":memory:") {
			return nil, diagnosis.New("an in-memory database cannot be shared with the application", "use sqlite:file.db")
		}
		file, query, _ := strings.Cut(rest, "?")
		return &url.URL{Scheme: scheme, Opaque: file, RawQuery: query}, nil
	}
	u, err := dburl.Parse(raw)
	if err != nil && !strings.Contains(rest, "@") {
		return nil, diagnosis.New("has an invalid host or port", "use "+scheme+"://user@host:port/name")
	}
	if err != nil {
		// What net/url says quotes the value. With an @ it is nearly always the password that broke it.
		return nil, dburl.ErrEncoding
	}
	if dburl.SplitsPassword(u) {
		return nil, dburl.ErrEncoding
	}
	return u, nil
}

// withUser returns the URL with user and password replaced where they are given.
func withUser(u *url.URL, user, password string) string {
	if user == "" && u.User != nil {
		user = u.User.Username()
	}
	if old, has := u.User.Password(); password == "" && has {
		password = old
	}
	c := *u
	c.User = url.User(user)
	if password != "" {
		c.User = url.UserPassword(user, password)
	}
	return c.String()
}

// showDatabaseURL returns the URL for people: without password, and without the values of query
// parameters that may hold one.
func showDatabaseURL(raw string) string {
	u, err := parseDatabaseURL(raw)
	if err != nil {
		return masked
	}
	c := *u
	if c.User != nil {
		c.User = url.User(c.User.Username())
	}
	params := strings.Split(c.RawQuery, "&")
	for i, param := range params {
		name, _, _ := strings.Cut(param, "=")
		if clear, err := url.QueryUnescape(name); err != nil || soundsSecret(clear) {
			params[i] = name + "=" + masked
		}
	}
	c.RawQuery = strings.Join(params, "&")
	return c.String()
}

// soundsSecret says whether a name promises a secret value.
func soundsSecret(name string) bool {
	name = strings.ToLower(name)
	if strings.HasSuffix(name, ".location") || strings.HasSuffix(name, ".type") {
		return false
	}
	return slices.ContainsFunc([]string{"pass", "pwd", "pragma", "secret", "token", "jaas", "key", "credential", "assertion"},
		func(word string) bool { return strings.Contains(name, word) })
}
