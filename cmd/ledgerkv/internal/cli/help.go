package cli

import (
	"flag"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"text/tabwriter"
)

func (p *Program) mainHelp(w io.Writer) {
	fmt.Fprintf(w, "%s\n\nUsage: %s COMMAND [FLAGS] [ARGUMENTS]\n", p.About, p.Name)
	for _, topic := range p.Topics {
		fmt.Fprintf(w, "\n%s:\n", topic.Title)
		for _, row := range topic.Rows {
			fmt.Fprintf(w, "  %-20s  %s\n", row[0], row[1])
		}
	}
	fmt.Fprintf(w, "\nRun \"%s COMMAND --help\" for subcommands, details and examples.\n\n%s\n", p.Name, p.Epilogue)
}

func (p *Program) listVerbs(heading string, verbs []Verb, w io.Writer) {
	if len(verbs) == 0 {
		return
	}
	fmt.Fprintf(w, "\n%s:\n", heading)
	t := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	for _, v := range verbs {
		fmt.Fprintf(t, "  %s\t%s\n", strings.TrimSpace(v.Name+" "+v.Args), v.Short)
	}
	t.Flush()
	fmt.Fprintf(w, "\nAdd --help for details and examples, as in \"%s %s --help\".\n", p.Name, verbs[0].Name)
}

func (p *Program) verbHelp(v *Verb, below []Verb, flags *flag.FlagSet, w io.Writer) {
	fmt.Fprintf(w, "Usage: %s\n\n%s\n", p.usage(v), v.Long)
	p.listVerbs("Subcommands", below, w)
	if len(v.Examples) > 0 {
		fmt.Fprint(w, "\nExamples:\n")
		for _, e := range v.Examples {
			fmt.Fprintf(w, "  # %s\n  %s\n", e[1], strings.ReplaceAll(e[0], "@ ", p.Name+" "))
		}
	}
	flagHelp(flags, w)
	fmt.Fprint(w, "\nExit status:\n")
	exits := v.exits()
	for _, status := range slices.Sorted(maps.Keys(exits)) {
		fmt.Fprintf(w, "  %d  %s\n", status, exits[status])
	}
}

func (p *Program) usage(v *Verb) string {
	return strings.Join(strings.Fields(p.Name+" "+v.Name+" [FLAGS] "+v.Args), " ")
}

// exits returns the meaning of each exit status of the verb.
func (v *Verb) exits() map[int]string {
	exits := map[int]string{ExitDone: "success", ExitFailed: "failure", ExitMisuse: "usage error"}
	maps.Copy(exits, v.Exits)
	return exits
}

func flagHelp(flags *flag.FlagSet, w io.Writer) {
	heading := "\nFlags:\n"
	flags.VisitAll(func(f *flag.Flag) {
		form, usage := describeFlag(f)
		fmt.Fprintf(w, "%s  %s\n        %s\n", heading, form, strings.ReplaceAll(usage, "\n", "\n        "))
		heading = ""
	})
}

// describeFlag returns how a flag is written and what it does, with its default unless that is zero.
func describeFlag(f *flag.Flag) (form, usage string) {
	name, usage := flag.UnquoteUsage(f)
	if d := f.DefValue; d != "" && d != "0" && d != "false" && d != "0s" {
		usage += " (default " + d + ")"
	}
	return strings.TrimSpace(dashed(f.Name) + " " + name), usage
}
