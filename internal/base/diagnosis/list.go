package diagnosis

// The ids under which doctor reports what was found on a table.
const (
	TableWarning    = "table.warning"
	TableIndex      = "table.index"
	TablePrivileges = "table.privileges"
	TableCascade    = "table.cascade"
	TableTimeZone   = "table.time-zone"
)

// List collects what is found while a table is opened.
type List []*Diagnosis

// Add appends diagnoses.
func (l *List) Add(found ...*Diagnosis) { *l = append(*l, found...) }

// Note adds facts.
func (l *List) Note(texts ...string) {
	for _, text := range texts {
		l.Add(&Diagnosis{Severity: Fact, Cause: text})
	}
}

// Warn adds risks. Doctor shows each as one line, so its text includes any advice.
func (l *List) Warn(texts ...string) {
	for _, text := range texts {
		l.Add(&Diagnosis{ID: TableWarning, Severity: Risk, Cause: text})
	}
}

// Notices returns the messages that are logged as notices.
func (l List) Notices() []string { return l.messages(Fact, Slow) }

// Warnings returns the messages that are logged as warnings.
func (l List) Warnings() []string { return l.messages(Risk, Fault) }

func (l List) messages(lowest, highest Severity) (messages []string) {
	for _, d := range l {
		if lowest <= d.Severity && d.Severity <= highest {
			messages = append(messages, d.Error())
		}
	}
	return messages
}
