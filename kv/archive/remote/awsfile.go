package remote

import (
	"errors"
	"fmt"
	"os"
	"regexp"
	"strings"

	"gopkg.in/ini.v1"

	"github.com/ledgerkv/ledgerkv/internal/base/fs"
	"github.com/ledgerkv/ledgerkv/internal/base/textfile"
)

// readSection returns the settings in a section of an AWS file, by their names in lower case. A missing file has none.
func readSection(file, section string) (map[string]string, error) {
	content, err := textfile.Read(file)
	if errors.Is(err, os.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("reading the AWS profile: %w", fs.SecretFileError(profileVariables, err))
	}
	parsed, err := ini.LoadSources(ini.LoadOptions{InsensitiveKeys: true}, quoteKeys(string(content)))
	if err != nil { // it quotes the line, which may hold a key
		return nil, fmt.Errorf("%s has a line that is neither [PROFILE] nor NAME = VALUE; %w", file, errNoCredentials)
	}
	if !parsed.HasSection(section) {
		for _, s := range parsed.Sections() {
			// AWS's tools write [profile 'two words'], and ignore extra spaces.
			if strings.Join(strings.Fields(withoutQuotes.Replace(s.Name())), " ") == section {
				return s.KeysHash(), nil
			}
		}
	}
	return parsed.Section(section).KeysHash(), nil
}

var (
	withoutQuotes = strings.NewReplacer(`"`, "", "'", "")

	keyLine = regexp.MustCompile(`(?i)^(aws_access_key_id|aws_secret_access_key|aws_session_token)\s*[=:]\s*(.*)$`)
	// quotedValue has one group for each kind of quotes. A comment may follow them.
	quotedValue = regexp.MustCompile(`^(?:"""(.*)"""|\x60(.*)\x60|"([^"]*)"|'([^']*)')\s*(?:[#;].*)?$`)
	// comment is set off by a space. Elsewhere, # and ; are part of a key.
	comment = regexp.MustCompile(`(\s+[#;]|^[#;](\s|$)).*`)
	// processLine has the command as its group, without a comment. A comment can't begin within quotes.
	processLine = regexp.MustCompile(`(?i)^credential_process\s*[=:]((?:"[^"]*"|'[^']*'|.)*?)(?:\s[#;].*)?$`)
	// restOfKey is a line that continues one with a final backslash.
	restOfKey = regexp.MustCompile(`^[\w/+-]+=*\\?$`)
)

// quoteKeys puts the keys and commands in a file into backquotes, which package ini reads literally. It would
// otherwise give a meaning to characters that a password or a path may have, and that AWS's tools keep.
func quoteKeys(text string) []byte {
	lines := strings.Split(text, "\n")
	for i, line := range lines {
		if process := processLine.FindStringSubmatch(line); process != nil {
			lines[i] = "credential_process = `" + strings.TrimSpace(process[1]) + "`"
			continue
		}
		setting := keyLine.FindStringSubmatch(line)
		continues := strings.HasSuffix(line, `\`) && i+1 < len(lines) && restOfKey.MatchString(lines[i+1])
		if setting == nil || continues {
			continue
		}
		value := comment.ReplaceAllString(setting[2], "")
		if quoted := quotedValue.FindStringSubmatch(setting[2]); quoted != nil {
			value = strings.Join(quoted[1:], "")
		}
		lines[i] = setting[1] + " = `" + value + "`"
	}
	return []byte(strings.Join(lines, "\n"))
}
