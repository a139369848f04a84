package registry

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"time"

	"github.com/postrider/postrider/relay/internal/event"
)

// maxVersions bounds the versions of a subject that are used, newest first.
const maxVersions = 200

type versionKey struct {
	subject string
	number  int
}

// subject returns a subject's versions, of which there is at least one unless the lookup has a failure.
func (r *Registry) subject(name string, maxAge time.Duration) *lookup {
	return cached(r, &r.subjects, name, maxAge, func(ctx context.Context) *lookup { return r.askSubject(ctx, name) })
}

// recheck returns a subject's versions for a document that may need a new one. However recent the lookup for an
// earlier event is, the version may be newer. Only rechecks share a lookup, so that invalid events stay cheap.
func (r *Registry) recheck(name string) *lookup {
	if time.Since(r.rechecked.get(name)) < recheckAfter {
		return r.subject(name, recheckAfter)
	}
	l := r.subject(name, 0)
	r.rechecked.put(name, l.at)
	return l
}

func (r *Registry) askSubject(ctx context.Context, name string) *lookup {
	latest, err := r.latest(ctx, name)
	if errors.Is(err, errReferences) {
		return &lookup{failure: r.unusable(name, err.Error(), "register a version with fewer")}
	} else if err != nil {
		return &lookup{failure: r.failed(name, err)}
	}
	// An older version without the rule is no way around it: that would publish in clear what the rule protects.
	if failure := r.checkRules(name, latest); failure != nil {
		return &lookup{failure: failure}
	}
	l := &lookup{versions: []*schema{latest}, candidates: new(cache[string, []*schema])}
	if latest.Version <= 1 {
		return l
	}
	numbers, err := r.client.SubjectVersions(ctx, name)
	if err != nil {
		l.stale = r.failed(name, err)
	}
	numbers = slices.DeleteFunc(numbers, func(n int) bool { return n >= latest.Version })
	slices.Sort(numbers)
	for _, number := range slices.Backward(numbers[max(0, len(numbers)-maxVersions+1):]) {
		switch s, err := r.version(ctx, name, number); {
		case err == nil:
			l.versions = append(l.versions, s)
		case !notFound(err) && !errors.Is(err, errReferences):
			l.stale = r.failed(name, err)
			return l
		}
	}
	return l
}

func (r *Registry) checkRules(subject string, s *schema) *event.Failure {
	rule := s.writeRule()
	if rule == "" {
		return nil
	}
	failure := r.unusable(subject, fmt.Sprintf("has the rule %s in version %d, which producers must run and the relay cannot", rule, s.Version),
		"have the service store payloads that its own serializer has framed, or register a version without the rule")
	failure.Code = "SCHEMA_RULE_UNSUPPORTED"
	return failure
}

// latest always asks the registry, but keeps a version that is already compiled.
func (r *Registry) latest(ctx context.Context, subject string) (*schema, error) {
	s, err := r.fetch(ctx, versionPath(subject, "latest"))
	if err != nil {
		return nil, err
	}
	known := r.versions.get(versionKey{subject, s.Version})
	if known != nil && known.ID == s.ID && known.writeRule() == s.writeRule() {
		return known, nil
	}
	if known != nil { // The subject was deleted for good, and its numbers are being used again.
		for number := max(1, s.Version-maxVersions); number < s.Version+maxVersions; number++ {
			r.versions.put(versionKey{subject, number}, nil)
		}
	}
	return s, r.remember(ctx, subject, s)
}

// version remembers what it fetched, so that a lookup that timed out gets further the next time.
func (r *Registry) version(ctx context.Context, subject string, number int) (*schema, error) {
	if s := r.versions.get(versionKey{subject, number}); s != nil {
		return s, nil
	}
	s, err := r.fetch(ctx, versionPath(subject, strconv.Itoa(number)))
	if err != nil {
		return nil, err
	}
	return s, r.remember(ctx, subject, s)
}

func (r *Registry) remember(ctx context.Context, subject string, s *schema) error {
	if err := r.resolve(ctx, s, inContextOf(subject, s.Subject), s.References, new(0)); err != nil {
		return err
	}
	r.versions.put(versionKey{subject, s.Version}, s)
	r.byID.put(idKey{contextOf(subject), s.ID}, &lookup{at: time.Now(), versions: []*schema{s}})
	return nil
}

func versionPath(subject, version string) string {
	return "/subjects/" + url.PathEscape(subject) + "/versions/" + version
}

func (r *Registry) fetch(ctx context.Context, path string) (*schema, error) {
	s := newSchema()
	return s, r.client.Do(ctx, http.MethodGet, path, nil, s)
}
