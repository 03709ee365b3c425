package output

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"

	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/config"
)

// ProgramName returns this program's name as a user would type it in a shell.
func ProgramName() string {
	name := os.Args[0]
	switch {
	case strings.Contains(name, string(filepath.Separator)+"go-build"):
		return "go run ./cmd/ledgerkv"
	case filepath.Separator == '\\' && strings.ContainsAny(name, `\/`):
		return windowsProgram(filepath.FromSlash(name))
	case strings.ContainsRune(name, filepath.Separator):
		return ShellQuoted(name)
	}
	return "ledgerkv"
}

// windowsSpecial matches the characters that end a word in PowerShell or cmd.
var windowsSpecial = regexp.MustCompile(`[ '&(){}^;,=]+`)

// windowsProgram quotes only the special characters of a program's path. PowerShell takes a line that begins with a
// quote for a string, and cmd does not know PowerShell's call operator.
func windowsProgram(path string) string { return windowsSpecial.ReplaceAllString(path, `"$0"`) }

// ShellQuoted quotes a path or a name for a shell. On Windows it uses double quotes, which both
// PowerShell and cmd understand.
func ShellQuoted(s string) string {
	if s == "" {
		return `""`
	}
	if filepath.Separator == '\\' {
		if windowsSpecial.MatchString(s) {
			return `"` + s + `"`
		}
		return s
	}
	for _, r := range s {
		if !strings.ContainsRune("abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-_./:=@%+,", r) {
			return "'" + strings.ReplaceAll(s, "'", `'\''`) + "'"
		}
	}
	return s
}

// ServerCommand returns the command that starts a node whose settings are all in its file.
func ServerCommand(source config.Source) string {
	command := "ledgerkv server --dir " + ShellQuoted(source.Dir)
	if source.File != "" {
		command += " --config " + ShellQuoted(source.File)
	}
	return command
}
