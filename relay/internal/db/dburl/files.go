package dburl

import (
	"cmp"
	"io"
	"net/url"
	"os"
	"strings"
)

// The parameters that carry Files.
const (
	filePrefix           = "postrider_file_"
	paramPassword        = filePrefix + "password"
	paramURLWithPassword = filePrefix + "url_password"
	paramURLWithUser     = filePrefix + "url_user"
)

const maxFileSize = 256 << 10

// Files are the paths that a URL's credentials were read from. Any may be empty.
type Files struct {
	Password        string // holds only the password
	URLWithPassword string // holds a connection string
	URLWithUser     string // holds a connection string
}

// Attach adds the paths to a normalized URL, for Refresh.
func (f Files) Attach(normalized string) string {
	c, err := parse(normalized)
	if err != nil || c.scheme == "sqlite" || f == (Files{}) {
		return normalized
	}
	c.set(paramPassword, f.Password)
	c.set(paramURLWithPassword, f.URLWithPassword)
	c.set(paramURLWithUser, f.URLWithUser)
	return c.url()
}

// Refresh replaces the paths that Attach added with the credentials that the files hold now. If a file
// is missing, empty or malformed, as it may be during a rotation, the URL's own credentials apply.
func Refresh(raw string) string {
	c, err := parse(raw)
	if err != nil || !strings.Contains(raw, filePrefix) {
		return raw
	}
	contents := map[string]string{} // each file is read once, so that user and password match
	read := func(param string) string {
		path, _ := c.take(param)
		if _, ok := contents[path]; !ok {
			contents[path] = readLine(path)
		}
		return contents[path]
	}
	if user := credentials(read(paramURLWithUser)).Username(); user != "" {
		c.set("user", user)
	}
	password, _ := credentials(read(paramURLWithPassword)).Password()
	if password = cmp.Or(read(paramPassword), password); password != "" {
		c.set("password", password)
	}
	_ = c.moveCredentials() // the store rejects a malformed address
	return c.url()
}

// credentials returns nil if the connection string has none or is malformed.
func credentials(raw string) *url.Userinfo {
	c, err := parse(trim(raw))
	if err != nil || c.moveCredentials() != nil {
		return nil
	}
	u, err := url.Parse("//" + c.address[:strings.LastIndex(c.address, "@")+1] + "host")
	if err != nil {
		return nil
	}
	return u.User
}

// readLine returns a file's content without the final line ending, or "" if it cannot be read.
func readLine(path string) string {
	if info, err := os.Stat(path); err != nil || !info.Mode().IsRegular() {
		return "" // reading a pipe again would block
	}
	f, err := os.Open(path)
	if err != nil {
		return ""
	}
	defer f.Close()
	data, err := io.ReadAll(io.LimitReader(f, maxFileSize))
	if err != nil {
		return ""
	}
	return strings.TrimSuffix(strings.TrimSuffix(string(data), "\n"), "\r")
}
