package acl

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"go.yaml.in/yaml/v3"

	"github.com/ledgerkv/ledgerkv/examples/broker/internal/names"
	"github.com/ledgerkv/ledgerkv/examples/broker/internal/reload"
	"github.com/ledgerkv/ledgerkv/examples/broker/internal/textfile"
)

// minKeyLength is RocketMQ's minimum for access keys and secret keys.
const minKeyLength = 7

// Read reads the YAML files below dir, and then file. One of the two may be missing.
func Read(file, dir string) ([]reload.File, error) {
	var paths []string
	// The separator makes WalkDir follow dir if it is a symbolic link.
	err := filepath.WalkDir(dir+string(filepath.Separator), func(path string, entry fs.DirEntry, err error) error {
		switch extension := filepath.Ext(path); {
		case err != nil:
			return err
		case entry.IsDir() && strings.HasPrefix(entry.Name(), ".."): // Kubernetes keeps second copies there
			return fs.SkipDir
		case strings.HasPrefix(entry.Name(), "._"): // macOS keeps the attributes of another file there
		case !entry.IsDir() && (extension == ".yml" || extension == ".yaml") && path != filepath.Clean(file):
			paths = append(paths, path)
		}
		return nil
	})
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	if _, err := os.Stat(file); len(paths) == 0 || !errors.Is(err, fs.ErrNotExist) {
		paths = append(paths, file)
	}
	return reload.Read(paths...)
}

// Parse reads files in the format of plain_acl.yml. An error has the file, the line and the cause of
// every mistake.
func Parse(files []reload.File) (*Rules, error) {
	if err := CheckSignatures(); err != nil {
		return nil, err
	}
	p := parser{rules: &Rules{accounts: map[string]*Account{}}}
	for _, f := range files {
		p.path = f.Path
		p.file(f.Content)
	}
	if len(p.faults) == 0 && len(p.rules.accounts) == 0 && len(p.rules.white) == 0 {
		return nil, fmt.Errorf("%s: expected accounts or globalWhiteRemoteAddresses, found neither", p.path)
	}
	if len(p.faults) > 0 {
		return nil, errors.Join(p.faults...)
	}
	return p.rules, nil
}

// parser walks YAML nodes. Decoding into structs would put parts of secrets into error messages.
type parser struct {
	rules  *Rules
	path   string
	faults []error
}

func (p *parser) fault(n *yaml.Node, format string, args ...any) {
	p.faults = append(p.faults, fmt.Errorf("%s, line %d: %s", p.path, n.Line, fmt.Sprintf(format, args...)))
}

var comment = regexp.MustCompile(`(^|[ \t])#`)

func (p *parser) file(content []byte) {
	text, err := textfile.Decode(string(content), comment)
	if err != nil {
		p.faults = append(p.faults, fmt.Errorf("%s, %w", p.path, err))
		return
	}
	for decoder := yaml.NewDecoder(strings.NewReader(text)); ; {
		var document yaml.Node
		if err := decoder.Decode(&document); errors.Is(err, io.EOF) {
			return
		} else if err != nil {
			cause := strings.TrimPrefix(err.Error(), "yaml: ")
			if strings.Contains(cause, "anchor") { // the message would quote the value
				cause = "a value that begins with * or & needs quotes"
			}
			p.faults = append(p.faults, fmt.Errorf("%s, %s", p.path, cause))
			return
		}
		fields := p.mapping(document.Content[0], "globalWhiteRemoteAddresses", "accounts", "dataVersion")
		for _, n := range p.list(fields["globalWhiteRemoteAddresses"]) {
			p.rules.white = append(p.rules.white, p.addresses(n)...)
		}
		for _, n := range p.list(fields["accounts"]) {
			p.account(n)
		}
	}
}

func (p *parser) account(n *yaml.Node) {
	fields := p.mapping(n, "accessKey", "secretKey", "whiteRemoteAddress", "admin",
		"defaultTopicPerm", "defaultGroupPerm", "topicPerms", "groupPerms")
	key, secret := p.text(fields["accessKey"]), p.text(fields["secretKey"])
	if len(key) < minKeyLength || len(secret) < minKeyLength {
		p.fault(n, "an account needs an accessKey and a secretKey of at least %d characters", minKeyLength)
	} else if p.rules.accounts[key] != nil {
		p.fault(n, "there is already an account %s", key)
	}
	a := &Account{
		credentials: *NewCredentials(key, secret), white: p.addresses(fields["whiteRemoteAddress"]),
		topics: map[string]Permission{}, groups: map[string]Permission{},
	}
	if n := fields["admin"]; p.text(n) != "" && n.Decode(&a.admin) != nil {
		p.fault(n, "expected true or false for admin, without quotes")
	}
	if n := fields["defaultTopicPerm"]; p.text(n) != "" {
		a.defaultTopic = p.permission(n, p.text(n))
	}
	if n := fields["defaultGroupPerm"]; p.text(n) != "" {
		a.defaultGroup = p.permission(n, p.text(n))
	}
	for _, n := range p.list(fields["groupPerms"]) {
		group, permission := p.entry(n, names.Group)
		a.groups[group] = permission
	}
	for _, n := range p.list(fields["topicPerms"]) {
		topic, permission := p.entry(n, names.Topic)
		if group, ok := strings.CutPrefix(topic, names.RetryPrefix); ok {
			a.groups[group] = permission
		} else {
			a.topics[topic] = permission
		}
	}
	p.rules.accounts[key] = a
	if a.admin && p.rules.admin == nil {
		p.rules.admin = a
	}
}

// entry reads NAME=PERMISSION. An invalid name is refused, or "orders*=DENY" would deny nothing.
func (p *parser) entry(n *yaml.Node, checkName func(string) error) (string, Permission) {
	name, permission, ok := strings.Cut(p.text(n), "=")
	name = strings.TrimSpace(name)
	if !ok {
		p.fault(n, "expected NAME=PERMISSION, such as orders=SUB")
		return "", 0
	}
	if err := checkName(name); err != nil {
		p.fault(n, "%v", err)
	} else if strings.ContainsFunc(name, isUnusual) {
		p.fault(n, "%v: expected one name, found the pattern or list %.140q", names.ErrInvalid, name)
	}
	return name, p.permission(n, permission)
}

// isUnusual reports whether a character may be invisible, or be meant as part of a pattern or a list.
func isUnusual(r rune) bool {
	return !unicode.IsLetter(r) && !unicode.IsDigit(r) && !strings.ContainsRune("_-%|.:@#", r)
}

func (p *parser) permission(n *yaml.Node, text string) Permission {
	switch strings.TrimSpace(text) {
	case "PUB":
		return Publish
	case "SUB":
		return Subscribe
	case "PUB|SUB", "SUB|PUB":
		return Publish | Subscribe
	case "DENY":
	default:
		p.fault(n, "expected DENY, PUB, SUB or PUB|SUB, found %.20q", text)
	}
	return 0
}

func (p *parser) addresses(n *yaml.Node) addresses {
	set, err := parseAddresses(p.text(n))
	if err != nil {
		p.fault(n, "%v", err)
	}
	return set
}

// expect returns n or the node that it refers to. That is empty if n is missing, null or of another
// kind.
func (p *parser) expect(n *yaml.Node, kind yaml.Kind, what string) *yaml.Node {
	if n != nil && n.Kind == yaml.AliasNode {
		n = n.Alias
	}
	if n == nil || n.ShortTag() == "!!null" {
		return &yaml.Node{}
	}
	if n.Kind != kind {
		p.fault(n, "expected %s", what)
		return &yaml.Node{}
	}
	return n
}

func (p *parser) text(n *yaml.Node) string {
	value := p.expect(n, yaml.ScalarNode, "a single value").Value
	if strings.ContainsRune(value, utf8.RuneError) {
		p.fault(n, "%v", textfile.ErrNotUTF8)
	}
	return value
}

func (p *parser) list(n *yaml.Node) []*yaml.Node {
	return p.expect(n, yaml.SequenceNode, "a list").Content
}

// mapping returns the values by key. It does not quote an unknown key, which can contain a secret if
// a space is missing.
func (p *parser) mapping(n *yaml.Node, keys ...string) map[string]*yaml.Node {
	values, expected := map[string]*yaml.Node{}, strings.Join(keys, ", ")
	for pair := range slices.Chunk(p.expect(n, yaml.MappingNode, "the keys "+expected).Content, 2) {
		switch key := pair[0].Value; {
		case !slices.Contains(keys, key):
			p.fault(pair[0], "unknown key; expected one of %s", expected)
		case values[key] != nil:
			p.fault(pair[0], "%s is set twice", key)
		default:
			values[key] = pair[1]
		}
	}
	return values
}
