package access

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"regexp"
	"strings"
	"sync"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/internal/base/smallfile"
	"github.com/postrider/postrider/relay/internal/config"
)

const maxTokenFile = 64 << 10

var (
	lineBreak = regexp.MustCompile(`\r\n?|\n`)
	comment   = regexp.MustCompile(`(^|\s)#.*`)
	// A token cannot start with =, so that base64 padding is not taken for a separator.
	namedToken  = regexp.MustCompile(`^([\pL\pN._@+' -]{1,100}?)(?:\s*[:：=]\s*|\s+)([^=\s]\S*)$`)
	shellExport = regexp.MustCompile(`^export\s+(\w+=(?:[^=]|$))`)
)

// tokenFile is read on every use, so a revocation takes effect at once however the file was replaced.
type tokenFile struct {
	path string
	role Role

	mu      sync.Mutex
	content []byte
	tokens  []token
}

func openTokenFiles(auth config.Auth) ([]*tokenFile, error) {
	var files []*tokenFile
	for _, f := range []*tokenFile{{path: auth.OperatorTokenFile, role: Operator}, {path: auth.ViewerTokenFile, role: Viewer}} {
		if f.path == "" {
			continue
		}
		if err := f.load(f.read()); err != nil {
			return nil, diagnosis.Usage.New(f.key(), err.Error()).
				Say("name a file with one token per line, and delete lines without one\nadd a token with: openssl rand -hex 32 >> FILE")
		}
		files = append(files, f)
	}
	return files, nil
}

func (f *tokenFile) key() string { return "http.auth." + f.role.String() + "_token_file" }

// current returns the valid tokens in the file. A file that cannot be read has none.
func (f *tokenFile) current(log *slog.Logger) []token {
	f.mu.Lock()
	defer f.mu.Unlock()
	content, err := f.read()
	if bytes.Equal(content, f.content) {
		return f.tokens
	}
	if err := f.load(content, err); err != nil {
		log.Warn("token file is invalid; fix it before the next restart", "key", f.key(), "error", err, "valid_tokens", len(f.tokens))
	} else {
		log.Info("token file reloaded", "key", f.key(), "valid_tokens", len(f.tokens))
	}
	return f.tokens
}

func (f *tokenFile) load(content []byte, readErr error) (err error) {
	f.content = content
	f.tokens, err = parseTokens(content, f.role)
	return cmp.Or(readErr, err)
}

// read keeps the path out of its errors, in case the setting holds a token by mistake.
func (f *tokenFile) read() (content []byte, err error) {
	info, err := os.Stat(f.path)
	if err == nil {
		if !info.Mode().IsRegular() || info.Size() > maxTokenFile {
			return nil, fmt.Errorf("must be a regular file of at most %d KiB", maxTokenFile>>10)
		}
		content, err = smallfile.Read(f.path)
	}
	if err != nil {
		return nil, fmt.Errorf("cannot be read: %w", errors.Unwrap(err))
	}
	return content, nil
}

// parseTokens returns the valid tokens, and an error for the first invalid line.
func parseTokens(content []byte, role Role) (tokens []token, err error) {
	for i, line := range lineBreak.Split(string(content), -1) {
		name, secret := splitLine(line)
		problem := "expected a token of 16 to 512 ASCII characters, without spaces"
		if validSecret.MatchString(secret) {
			what := notSecret(line, name, secret)
			if what == "" {
				tokens = append(tokens, newToken(name, secret, role))
				continue
			}
			problem = "holds " + what + ", not a secret"
		}
		if name+secret != "" && err == nil {
			err = fmt.Errorf("line %d: %s", i+1, problem)
		}
	}
	if len(tokens) == 0 && err == nil {
		err = errors.New("contains no token")
	}
	return tokens, err
}

// splitLine accepts "token", "name: token", "name=token" and "name token", with optional quotes and comment.
func splitLine(line string) (name, secret string) {
	line = unquote(strings.TrimSpace(comment.ReplaceAllString(strings.TrimPrefix(line, "\uFEFF"), "")))
	line = shellExport.ReplaceAllString(line, "$1")
	if m := namedToken.FindStringSubmatch(line); m != nil {
		return m[1], unquote(m[2])
	}
	return "", line
}

func unquote(s string) string {
	if n := len(s); n >= 2 && s[0] == s[n-1] && (s[0] == '"' || s[0] == '\'') {
		return s[1 : n-1]
	}
	return s
}
