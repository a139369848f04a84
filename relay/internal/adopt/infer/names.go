package infer

import (
	"cmp"
	"regexp"
	"slices"
	"strings"
	"sync"
)

var (
	wordPattern = regexp.MustCompile(`\p{Lu}+[\p{Ll}\d]*|[\p{Ll}\p{Lo}\d]+`)
	// subject is a leading word that says only that the column belongs to an event.
	subject = regexp.MustCompile(`^(outbox|domain|integration|event|evt|message|msg|record|kafka|mq|task|job|entry|notification)(.+)`)
	zone    = regexp.MustCompile(`^(gmt|utc)|(utc|millis|micros|nanos|seconds|msec|msc|ms|epoch|unix)+$`)
)

// abbreviations are the short words of legacy naming standards, as in TOPIC_NM.
var abbreviations = map[string]string{"nm": "name", "cd": "code", "typ": "type", "tp": "type", "flg": "flag", "fl": "flag", "dttm": "datetime", "dtm": "datetime"}

func words(name string) []string {
	return strings.Fields(strings.ToLower(strings.Join(wordPattern.FindAllString(name, -1), " ")))
}

// fold removes the naming style: sent_at, sentAt and SENT-AT all become sentat.
func fold(name string) string { return strings.Join(words(name), "") }

// sharedPrefix returns a first word that most of the names have, such as obx in obx_id.
func sharedPrefix(names []string) string {
	counts := map[string]int{}
	for _, name := range names {
		if w := words(name); len(w) > 1 {
			if counts[w[0]]++; 3*counts[w[0]] >= 2*len(names) {
				return w[0]
			}
		}
	}
	return ""
}

// nameForms returns the folded name, followed by what remains of it as affixes are removed.
func nameForms(name, prefix string) []string {
	forms, w := []string{fold(name)}, words(name)
	if len(w) > 1 && (w[0] == prefix || len(w[0]) == 1) {
		w = w[1:]
	}
	for i := 1; i < len(w); i++ {
		w[i] = cmp.Or(abbreviations[w[i]], w[i])
	}
	for rest := strings.Join(w, ""); ; {
		forms = append(forms, rest, zone.ReplaceAllString(rest, ""))
		m := subject.FindStringSubmatch(rest)
		if m == nil {
			return forms
		}
		rest = m[2]
	}
}

// role describes the columns that can serve a purpose.
type role struct {
	kinds   kind
	names   []func() *regexp.Regexp // best first
	comment *regexp.Regexp          // consulted when no name matches
}

// newRole takes the name patterns separated by white space. They are compiled on first use, because every command
// would otherwise pay for them when it starts.
func newRole(kinds kind, patterns, comment string) role {
	r := role{kinds: kinds}
	for pattern := range strings.FieldsSeq(patterns) {
		r.names = append(r.names, sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile("^(?:" + pattern + ")$") }))
	}
	if comment != "" {
		r.comment = regexp.MustCompile("(?i)" + comment)
	}
	return r
}

// best returns the candidates that fit the role best, and the evidence. More than one is a tie.
func (r role) best(candidates []*column) ([]*column, string) {
	candidates = filter(candidates, func(c *column) bool { return c.kind&r.kinds != 0 })
	for _, pattern := range r.names {
		if found := filter(candidates, func(c *column) bool { return slices.ContainsFunc(c.forms, pattern().MatchString) }); len(found) > 0 {
			return found, "name and type (" + found[0].sqlType + ")"
		}
	}
	return filter(candidates, func(c *column) bool { return r.comment != nil && r.comment.MatchString(c.comment) }), "column comment"
}

func (r role) fits(c *column) bool {
	found, _ := r.best([]*column{c})
	return len(found) > 0
}

// timeNames matches the names of the time of an action: sent, sent_at, date_sent.
func timeNames(verbs string) string {
	return `(date|time|dt|ts|when)?(` + verbs + `)(at|on)?(date)?(time|timestamp|ts|dt|tm)? `
}

const (
	sentVerbs   = `sent|published|dispatched|delivered|relayed|produced|emitted|forwarded|exported|shipped|pushed|synced|transmitted|notified`
	doneVerbs   = `processed|completed?|completion|handled|done|finish(ed)?|succeeded|success|acked|acknowledged|confirm(ed)?|consumed|executed`
	sendVerbs   = `send|publish|publication|publishing|dispatch|deliver|delivery|relay|process|processing|sync|push`
	toBroker    = `(to(kafka|broker|bus|queue|mq))?`
	identifier  = `(id|uuid|guid|uid|identifier|no|num|number|key|code|ref|sn)`
	references  = `(object|resource|subject|model|eventable|reference|ref|saga)` + identifier
	encodedName = `(json|jsonb|raw|proto|serialized|binary|bytes|text|blob|data|str|string)?`
)

var (
	statusRole = newRole(text|integer|boolean,
		`(outbox|`+sendVerbs+`|`+sentVerbs+`)(status|state) (status|state)(name|code|id|value|enum|flag)? (`+doneVerbs+`|current|tx|trans)(status|state) stage|phase|stat|sts`, `状态|^status`)
	sentFlagRole    = newRole(text|integer|boolean, `(is|was|has|hasbeen|already)?(`+sentVerbs+`)`+toBroker+`(flag|yn|ind)? (is|was|has|hasbeen)?(`+doneVerbs+`|send|publish|sync)(flag|yn|ind)?`, `是否.*(发送|发布|投递|处理)`)
	pendingFlagRole = newRole(text|integer|boolean, `(is)?(pending|new|(un|not)(`+sentVerbs+`|processed)|(needs?|to)(`+sendVerbs+`))`, "")
	excludedRole    = newRole(text|integer|boolean, `(is|was)?((soft|logic|logical)?(deleted?|del)|removed|blocked|quarantined|abandoned|cancel(l?ed)?|discarded|dead|deadletter(ed)?|poison(ed)?)(flag|yn|ind|mark)?`, `逻辑删除|是否删除`)
	abandonedRole   = newRole(temporal, timeNames(`deleted|del|removed|discarded|cancell?ed|dead|deadletter(ed)?|abandoned|quarantined|parked`), "")
	failedRole      = newRole(temporal|boolean, timeNames(`(last)?(failed|failure|errored)|(gave|given)up|rejected|skipped|ignored`)+`(is|has)(failed|error|skipped|ignored)`, "")
	sentAtRole      = newRole(temporal, timeNames(`(`+sentVerbs+`)`+toBroker)+timeNames(doneVerbs), `^(消息|实际)?(发送|发布|投递|处理)?(成功|完成)时间`)
	// send_at is left out: it is as often the time at which to send.
	sendAtRole  = newRole(temporal, `(`+sendVerbs+`)(date)?(time|timestamp|ts|dt)?`, `^(消息|实际)?(发送|发布|投递|处理)时间`)
	createdRole = newRole(temporal, timeNames(`created?|creation|insert(ed|ion)?|add(ed)?|crt`)+`ctime `+timeNames(`enqueued|queued|stored|recorded|saved|written|logged`)+
		timeNames(`occur+ed|occur|occurrence|raised|happened|triggered|fired`)+`timestamp|time|ts|date|datetime|at`, `(创建|写入|发生|生成)时间|^creat`)
	updatedRole = newRole(timestamp, timeNames(`(last)?(updated?|modified|modify|modification|changed)`)+`[mu]time`, `(更新|修改)时间`)
	dueRole     = newRole(temporal, timeNames(`next(retry|attempt|try|run|send|exec|execute|execution|delivery)?`)+
		timeNames(`available|visible|due|scheduled?(for)?|notbefore|delay(ed)?until|(retry|run|`+sendVerbs+`)after`)+`(retry|run)at`, `下一?次.*时间`)
	// unrelatedTimeRole matches times that say neither when a row was written nor that it was sent.
	unrelatedTimeRole = newRole(temporal, `.*(expir|lock|lease|claim|reserv|until|deadline|attempt|retry|fail|error|enqueue|deliverby).*`, "")
	attemptsRole      = newRole(integer, `(num|numberof|current|delivery|publish|send|failed)?(retry|retried|retries|attempts?|try|tries)(count|counter|cnt|num|times)? (errors?|fail|failed|failures?)(count|cnt|num|times)`, `^已?重试次数`)
	errorRole         = newRole(text, `(last)?(error|err|exception|fail|failure)(message|msg|text|log|reason|details?|info)?`, `失败原因|错误信息`)
	sequenceRole      = newRole(integer, `(global)?(seq|sequence|position|offset|ordinal|ordering)(id|no|nr|num|number)? (aggregate|stream|entity)(version|seq|sequence)`, "")

	payloadRole = newRole(content, encodedName+`(payload|body)`+encodedName+` `+encodedName+`(contents?|data|value)`+encodedName+` `+encodedName+`(message|msg|event|envelope)`+encodedName+
		` json|blob|bytes .+(payload|body) args|arguments|params?|parameters|details?`, `消息(体|内容)|事件(内容|数据)|报文|payload`)
	headersRole      = newRole(content, `headers?(json|bag|map|data)? .+headers meta(data)?(json)? (extra)?(properties|props|attributes)`, `消息头`)
	contentTypeRole  = newRole(text, `(data|payload)?(content|mime|media)type`, "")
	eventIDRole      = newRole(scalar, `(event|evt|message|msg)(id|uuid|guid|uid|identifier|no) uuid|guid|ulid id (idempoten(t|cy|ce)|dedupe?|deduplication|unique)(key|id)`, `(消息|事件)(唯一)?(id|标识|编号)`)
	topicRole        = newRole(text, `(target|destination|dest|to)?topic(name)? destination(name|address)? exchange(name)?`, `主题|topic`)
	channelRole      = newRole(text, `(channel|queue)(name)? subject|stream|route|target`, "")
	keyRole          = newRole(scalar, `(partition|partitioning)key keys? (ordering|sharding|shard|hash|group)key groupid`, `(分区|消息|分片)(键|key)`)
	routingKeyRole   = newRole(text, `rout(e|ing)key`, `路由键`)
	aggregateIDRole  = newRole(scalar, `(aggregate|agg)(root)?`+identifier+` (entity|stream|business|biz)`+identifier+` `+references, `(业务|聚合根?)(唯一)?(id|主键|键|单号|编号|标识)`)
	referenceRole    = newRole(scalar, references, "")
	aggregateRole    = newRole(text, `(aggregate|agg)(root)?(type|name|typename|typecode)? (entity|stream|business|biz|object|resource|subject|model|eventable)type(name|code)? entity(name)?`, `(业务|聚合根?)类型`)
	eventTypeRole    = newRole(text, `(event|evt)(type|name|typename|typecode) type(name|code)? name|kind|event (payload|body)type class(name)?|action|operation|tags?`, `(事件|消息)类型`)
	subjectRole      = newRole(text, `subject`, "")
	conversationRole = newRole(scalar, `conversationid`, "")
	correlationRole  = newRole(scalar, `correlationid`, "")
	consumerRole     = newRole(text, `(listener|handler|consumer|subscriber)(id|name|group)?`, "")
	queueRole        = newRole(text, `queue(name)?`, "")
	transportRole    = newRole(text|integer, `(target|destination|delivery)?(broker|transport|sink|bus|publisher|dispatcher|queue|channel|connector)(name|type|kind)? (broker|transport|sink|queue)id `+
		`(target|destination|dest)(system|service|type|kind) target|route|destination`, "")

	headerKeyRole       = newRole(scalar, `.*(partition|kafka|ordering|message)key|key|partitionid (aggregate|entity)(root)?id`, "")
	envelopeHeadersRole = newRole(document, `headers`, "")
	bareIDRole          = newRole(scalar, `id|subject`, "")
	entityRole          = newRole(scalar, `.+(id|no|number|key|ref)`, "")
	// plumbingRole matches identifiers of the messaging machinery, as opposed to a business entity.
	plumbingRole = newRole(scalar, `(event|message|msg|outbox|uu|gu|ul|u)(id|no|key) .*(tenant|trace|span|correlation|causation|conversation|initiator|request|inbox|handler|listener|consumer|producer|`+
		`lock|lease|claim|owner|leader|worker|node|instance|server|relay|processor|batch|partition|shard|seq|version|schema|type|status|error|idempoten|dedup|rout|paid|valid).* (tx|transaction|x|app|source|service)id`, "")
)
