package dburl

import (
	"cmp"
	"fmt"
	"net/url"
	"strings"

	"github.com/postrider/postrider/relay/internal/text/reload"
)

// The parameters that carry Files.
const (
	filePrefix           = "postrider_file_"
	paramPassword        = filePrefix + "password"
	paramURLWithPassword = filePrefix + "url_password"
	paramURLWithUser     = filePrefix + "url_user"
)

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

// Refresh replaces the paths that Attach added with the credentials that the files hold now. If a file is
// missing, empty or malformed, as it may be during a rotation, its last valid credentials or the URL's own apply.
func Refresh(raw string) string {
	c, err := parse(raw)
	if err != nil || !strings.Contains(raw, filePrefix) {
		return raw
	}
	userFile, _ := c.take(paramURLWithUser)
	urlFile, _ := c.take(paramURLWithPassword)
	passwordFile, _ := c.take(paramPassword)
	login := readCredentials(cmp.Or(userFile, urlFile)) // Both name the same file. One read makes user and password match.
	if user := login.Username(); userFile != "" && user != "" {
		c.set("user", user)
	}
	var password string
	if passwordFile != "" {
		password, _ = reload.Line(passwordFile)
	} else if urlFile != "" {
		password, _ = login.Password()
	}
	if password != "" {
		c.set("password", password)
	}
	_ = c.moveCredentials() // the store rejects a malformed address
	return c.url()
}

// readCredentials returns nil if the file has never held a connection string with credentials.
func readCredentials(path string) *url.Userinfo {
	if path == "" {
		return nil
	}
	login, _ := reload.Shared[*url.Userinfo]("database credentials", path).Get(func(*url.Userinfo) (*url.Userinfo, error) {
		content, err := reload.File(path)
		login := credentials(string(content))
		if err == nil && login == nil {
			err = fmt.Errorf("%s holds no connection string with a user", path)
		}
		return login, err
	})
	return login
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

// CheckLogin is the remedy for a wrong user or password that came from no file.
const CheckLogin = "check database.user and database.password, or the credentials in database.url"

// LoginFix is the remedy for a wrong user or password. It names where a URL's password came from.
func LoginFix(raw string) string {
	c, err := parse(raw)
	if err != nil {
		return CheckLogin
	}
	if file, _ := c.take(paramPassword); file != "" {
		return "check the user, and the password in the file " + file
	}
	if _, given := credentials(raw).Password(); !given && strings.HasPrefix(c.scheme, "postgres") {
		return "check the user, and the password in PGPASSWORD or the passfile (PGPASSFILE or ~/.pgpass)"
	}
	if file, _ := c.take(paramURLWithPassword); file != "" {
		return "check the credentials in the file " + file
	}
	return CheckLogin
}
