package cli

import (
	"flag"
	"fmt"
	"maps"
	"slices"
	"strings"
)

// ManPages returns the help as pages of section 1 of the manual, by file name: an overview, and a
// page for each verb, such as "ledgerkv-log-append.1".
func (p *Program) ManPages(version string) map[string]string {
	var m manPage
	m.begin(p.Name, p.Summary, p.Name+" "+version, p.Name+" COMMAND [FLAGS] [ARGUMENTS]")
	m.paragraphs(p.About + "\n\n" + p.Epilogue)
	m.macro(".SH COMMANDS")
	pages := map[string]string{}
	for i := range p.Verbs {
		v := &p.Verbs[i]
		name := strings.ReplaceAll(p.Name+" "+v.Name, " ", "-")
		m.item(name+"(1)", v.Short)
		pages[name+".1"] = p.verbManPage(v, name, version)
	}
	pages[p.Name+".1"] = m.String()
	return pages
}

func (p *Program) verbManPage(v *Verb, name, version string) string {
	var m manPage
	m.begin(name, v.Short, p.Name+" "+version, p.usage(v))
	m.paragraphs(v.Long)
	flags := flag.NewFlagSet(v.Name, flag.ContinueOnError)
	v.Define(flags)
	first := true
	flags.VisitAll(func(f *flag.Flag) {
		if first {
			m.macro(".SH OPTIONS")
			first = false
		}
		m.item(describeFlag(f))
	})
	if len(v.Examples) > 0 {
		m.macro(".SH EXAMPLES")
	}
	for _, e := range v.Examples {
		m.verbatim("# " + e[1] + "\n" + strings.ReplaceAll(e[0], "@ ", p.Name+" "))
	}
	m.macro(".SH EXIT STATUS")
	exits := v.exits()
	for _, status := range slices.Sorted(maps.Keys(exits)) {
		m.item(fmt.Sprint(status), exits[status])
	}
	m.macro(".SH SEE ALSO")
	m.macro(".BR " + p.Name + " (1)")
	return m.String()
}

// manPage builds a page in the format of man(7).
type manPage struct{ strings.Builder }

// escapeRoff keeps roff from interpreting backslashes, and from turning dashes and quotes into
// typographic ones, which a shell would not accept.
var escapeRoff = strings.NewReplacer(`\`, `\e`, "-", `\-`, "'", `\(aq`, "`", `\(ga`, `"`, `\(dq`,
	"~", `\(ti`, "^", `\(ha`).Replace

func (m *manPage) macro(line string) { m.WriteString(line + "\n") }

func (m *manPage) text(s string) {
	for line := range strings.SplitSeq(s, "\n") {
		if strings.HasPrefix(line, ".") {
			m.WriteString(`\&`) // not a macro
		}
		m.WriteString(escapeRoff(line) + "\n")
	}
}

// begin writes everything up to the heading of the description.
func (m *manPage) begin(name, summary, source, usage string) {
	fmt.Fprintf(m, ".TH %s 1 \"\" \"%s\"\n", escapeRoff(strings.ToUpper(name)), escapeRoff(source))
	m.macro(".nh\n.ad l\n.SH NAME") // no hyphenation, which would split flags
	m.text(name + " - " + summary)
	m.macro(".SH SYNOPSIS")
	m.text(usage)
	m.macro(".SH DESCRIPTION")
}

// paragraphs writes running text. An indented paragraph keeps its layout.
func (m *manPage) paragraphs(s string) {
	for paragraph := range strings.SplitSeq(s, "\n\n") {
		if strings.HasPrefix(paragraph, "  ") {
			m.verbatim(paragraph)
		} else {
			m.macro(".PP")
			m.text(paragraph)
		}
	}
}

func (m *manPage) verbatim(s string) {
	m.macro(".PP\n.nf")
	m.text(s)
	m.macro(".fi")
}

func (m *manPage) item(term, description string) {
	fmt.Fprintf(m, ".TP\n\\fB%s\\fR\n", escapeRoff(term))
	m.text(description)
}
