package infer

import (
	"cmp"
	"regexp"
	"slices"
	"strings"
)

// meaning is what a status value says about its row.
type meaning int

const (
	unknown meaning = iota
	waiting
	retrying
	claimed
	sent
	confirmed // sent, or a later stage of a table that also has a value for sent
	failed    // retried or final, depending on the other values
	dead
	withheld // canceled, or not yet released by the application
)

// vocabulary is matched in order against a folded value or description, so negations and failures come first.
var vocabulary = []struct {
	meaning meaning
	pattern *regexp.Regexp
}{
	{dead, regexp.MustCompile(`dead|dlq|dlt|poison|given?up|gaveup|abandon|exhausted|permanent|fatal|parked|quarantin|maxretr|too?many|undeliverable|nonretry|死|放弃|(最终|彻底|永久)失败|超过|人工`)},
	{retrying, regexp.MustCompile(`retry|retri|resubmit|republish|resend|重试|重发`)},
	{failed, regexp.MustCompile(`fail|error|unsuccess|失败|异常`)},
	{withheld, regexp.MustCompile(`cancel|discard|skip|ignor|expired|deleted|draft|rolledback|取消|作废|丢弃|回滚|删除`)},
	{waiting, regexp.MustCompile(`^(new|created?|init|initial|initiali[sz]ed|started|scheduled|(en)?queued|open|todo|stored|saved)$|^(pending|ready|a?wait(ing)?)(to|for)?(` + sendVerbs + `)?$|` +
		`^(un|not|notyet|never|to|tobe)(` + sentVerbs + `|` + doneVerbs + `|` + sendVerbs + `)$|[待未](发|投递|处理|推送|同步|执行)|新建|初始|创建`)},
	{claimed, regexp.MustCompile(`^(sending|processing|publishing|dispatching|delivering|inprogress|inprocess|inflight|claimed|locked|leased|running|picked|reserved)$|中$|正在`)},
	{sent, regexp.MustCompile(`^(` + sentVerbs + `)` + toBroker + `$|^(` + sendVerbs + `)(success|ok)$|已(发|投递|推送|同步)|(发送|投递|发布)成功`)},
	{confirmed, regexp.MustCompile(`^(` + doneVerbs + `|ok|successful)$|成功|^已?完成|已(处理|确认|消费)`)},
}

func meaningOf(word string) meaning {
	for _, form := range nameForms(word, "status") {
		for _, v := range vocabulary {
			if v.pattern.MatchString(form) {
				return v.meaning
			}
		}
	}
	return unknown
}

// LooksUnsent reports whether the wording of a status value says that its row is still to be published.
func LooksUnsent(value string) bool {
	return slices.Contains([]meaning{waiting, retrying, claimed, failed}, meaningOf(value))
}

// hasStatusWords reports whether all of a column's known values are delivery states, and one of them means pending.
func hasStatusWords(c *column) bool {
	values := distinct(slices.Concat(c.values, c.labels, strings.Fields(c.initial)))
	return c.kind == text && every(values, func(v string) bool { return len(v) < 40 && meaningOf(v) != unknown }) &&
		slices.ContainsFunc(values, func(v string) bool { return meaningOf(v) == waiting })
}

var (
	numberFirst = regexp.MustCompile(`((?:\B-)?\d+)[\s:：=.、,，(（>—-]*(\pL[\pL_ ]*)`)
	numberLast  = regexp.MustCompile(`(\pL[\pL_ ]*)[:：=(（]\s*(-?\d+)`)
	endsInDigit = regexp.MustCompile(`\d[\s)）.。;；]*$`)
	capitals    = regexp.MustCompile(`[A-Z]{3}`)
	wordFirst   = regexp.MustCompile(`([A-Za-z_]+)(?:[\s:：=(（-]*(\p{Han}+)|\s*=\s*([a-z]+))?`)
)

// legend reads a column comment such as "0-待发送 1-已发送" or "NEW, SENT" into descriptions by value.
func legend(c *column) map[string]string {
	described := map[string]string{}
	if endsInDigit.MatchString(c.comment) {
		for _, m := range numberLast.FindAllStringSubmatch(c.comment, -1) {
			described[m[2]] = strings.TrimSpace(m[1])
		}
	}
	if len(described) < 2 {
		clear(described)
		for _, m := range numberFirst.FindAllStringSubmatch(c.comment, -1) {
			described[m[1]] = strings.TrimSpace(m[2])
		}
	}
	if c.kind != text || len(described) > 1 {
		return described
	}
	clear(described)
	known := cmp.Or(strings.Join(c.values, "")+c.initial, capitals.FindString(c.comment))
	for _, m := range wordFirst.FindAllStringSubmatch(c.comment, -1) {
		// A word in another case than the stored values is prose.
		if known != "" && isUpper(known) != isUpper(m[1]) {
			continue
		}
		for _, description := range m[1:] {
			if meaningOf(description) != unknown {
				described[m[1]] = description
			}
		}
	}
	return described
}

func isUpper(s string) bool { return s == strings.ToUpper(s) }
