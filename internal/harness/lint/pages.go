package lint

import (
	"fmt"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"unicode"
)

var (
	// snippetSource matches the comment in which a page names the file that its Go code comes from.
	snippetSource = regexp.MustCompile(`(?m)^<!-- snippets: (\S+) -->$`)
	goBlock       = regexp.MustCompile("(?ms)^```go\n(.*?)^```")
	codeBlock     = regexp.MustCompile("(?ms)^```.*?^```")
	heading       = regexp.MustCompile(`(?m)^#+ (.*)$`)
	// sectionLink matches a relative link to a section, of another page or of the same one.
	sectionLink = regexp.MustCompile(`\]\(([^)\s:#]+\.md)?#([^)\s]+)\)`)
)

// Snippets finds Go code on a page that is not in the file that the page names in a comment such as
// <!-- snippets: examples/remote/example_test.go -->. That file is compiled, so the page's code is
// too. Indentation and blank lines are ignored. Pages without the comment are not checked. A further
// comment names the file for the code after it. If the file is not Go, the next code block must equal it.
func (t *Tree) Snippets() ([]Finding, error) {
	pages, err := t.readPages()
	if err != nil {
		return nil, err
	}
	var found []Finding
	for _, page := range t.Pages {
		text := pages[page]
		comments := snippetSource.FindAllStringSubmatchIndex(text, -1)
		for i, comment := range comments {
			from, to, name := 0, len(text), text[comment[2]:comment[3]]
			if i > 0 {
				from = comment[0]
			}
			if i+1 < len(comments) {
				to = comments[i+1][0]
			}
			data, err := os.ReadFile(filepath.Join(t.Root, filepath.FromSlash(name)))
			if err != nil {
				found = append(found, Finding{page, 0, fmt.Sprintf("cannot read its snippets: %v", err)})
				continue
			}
			if path.Ext(name) != ".go" {
				if nextBlock(text[comment[1]:to]) != string(data) {
					problem := "the next code block differs from " + name + "; change both"
					found = append(found, Finding{page, lineAt(text, comment[0]), problem})
				}
				continue
			}
			source := withoutLayout(string(data))
			for _, m := range goBlock.FindAllStringSubmatchIndex(text, -1) {
				if from <= m[0] && m[0] < to && !strings.Contains(source, withoutLayout(text[m[2]:m[3]])) {
					problem := "this code is not in " + name + "; change both"
					found = append(found, Finding{page, lineAt(text, m[0]), problem})
				}
			}
		}
	}
	return found, nil
}

// nextBlock returns the lines of the first code block in text.
func nextBlock(text string) string {
	_, lines, _ := strings.Cut(codeBlock.FindString(text), "\n")
	return strings.TrimSuffix(lines, "```")
}

// Sections finds links to a section that the target page does not have.
func (t *Tree) Sections() ([]Finding, error) {
	pages, err := t.readPages()
	if err != nil {
		return nil, err
	}
	sections := map[string][]string{}
	for page, text := range pages {
		sections[page] = anchors(text)
	}
	var found []Finding
	for _, page := range t.Pages {
		text := pages[page]
		for _, m := range sectionLink.FindAllStringSubmatchIndex(text, -1) {
			target, anchor := page, text[m[4]:m[5]]
			if m[2] >= 0 {
				target = path.Join(path.Dir(page), text[m[2]:m[3]])
			}
			// A page that was not loaded belongs to another module, or is missing, which PageNames reports.
			if known, ok := sections[target]; ok && !slices.Contains(known, anchor) {
				found = append(found, Finding{page, lineAt(text, m[0]),
					fmt.Sprintf("%s has no section #%s", target, anchor)})
			}
		}
	}
	return found, nil
}

// readPages returns the text of each page, by path.
func (t *Tree) readPages() (map[string]string, error) {
	pages := map[string]string{}
	for _, page := range t.Pages {
		data, err := os.ReadFile(filepath.Join(t.Root, filepath.FromSlash(page)))
		if err != nil {
			return nil, err
		}
		pages[page] = string(data)
	}
	return pages, nil
}

// anchors returns the link targets that GitHub derives from the headings of a page.
func anchors(text string) []string {
	var all []string
	for _, m := range heading.FindAllStringSubmatch(codeBlock.ReplaceAllString(text, ""), -1) {
		all = append(all, strings.Map(func(r rune) rune {
			switch {
			case r == ' ':
				return '-'
			case r == '-' || r == '_' || unicode.IsLetter(r) || unicode.IsDigit(r):
				return unicode.ToLower(r)
			}
			return -1
		}, m[1]))
	}
	return all
}

// withoutLayout removes indentation and blank lines. The result starts and ends with a newline, so
// that it matches only whole lines.
func withoutLayout(code string) string {
	var b strings.Builder
	for line := range strings.Lines(code) {
		if line = strings.TrimSpace(line); line != "" {
			b.WriteString("\n" + line)
		}
	}
	return b.String() + "\n"
}

func lineAt(text string, offset int) int { return 1 + strings.Count(text[:offset], "\n") }
