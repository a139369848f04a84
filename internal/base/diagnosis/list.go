package diagnosis

// The ids under which doctor reports what was found on a table.
const (
	TableWarning    = "table.warning"
	TableIndex      = "table.index"
	TablePrivileges = "table.privileges"
	TableCascade    = "table.cascade"
	TableTimeZone   = "table.time-zone"
)

// List collects what checks find.
type List []*Diagnosis

// Add appends diagnoses.
func (l *List) Add(found ...*Diagnosis) { *l = append(*l, found...) }

// Note adds facts.
func (l *List) Note(texts ...string) {
	for _, text := range texts {
		l.Add(&Diagnosis{Severity: Fact, Reason: text})
	}
}

// Warn adds risks whose texts include any advice, which is all prose.
func (l *List) Warn(texts ...string) {
	for _, text := range texts {
		l.Add(&Diagnosis{ID: TableWarning, Severity: Risk, Reason: text})
	}
}

// Notices returns the messages that are logged as notices.
func (l List) Notices() []Text { return l.messages(Slow, Fact) }

// Warnings returns the messages that are logged as warnings.
func (l List) Warnings() []Text { return l.messages(Fault, Risk) }

func (l List) messages(lowest, highest Severity) (messages []Text) {
	for _, d := range l {
		if lowest <= d.Severity && d.Severity <= highest {
			messages = append(messages, d.Message())
		}
	}
	return messages
}
