// Command codediff tells .ci/pins which changes affect a build.
//
//	git diff --name-only COMMIT | codediff COMMIT
//
// It runs in the root of the repository, and prints those of the named files that are not tests and differ
// from COMMIT in more than comments and layout.
package main

import (
	"bufio"
	"errors"
	"fmt"
	"go/scanner"
	"go/token"
	"log"
	"os"
	"os/exec"
	"path"
	"slices"
	"strings"
)

func main() {
	log.SetFlags(0)
	if len(os.Args) != 2 {
		log.Fatal("usage: git diff --name-only COMMIT | codediff COMMIT")
	}
	if err := run(os.Args[1]); err != nil {
		log.Fatal("codediff: ", err)
	}
}

func run(commit string) error {
	listing, err := exec.Command("git", "ls-tree", "-rz", "--name-only", commit).Output()
	if err != nil {
		return fmt.Errorf("listing the files of %s: %w", commit, err)
	}
	committed := strings.Split(string(listing), "\x00")
	names := bufio.NewScanner(os.Stdin)
	for names.Scan() {
		name := names.Text()
		var before []byte
		if slices.Contains(committed, name) {
			before, err = exec.Command("git", "cat-file", "blob", commit+":"+name).Output()
			if err != nil {
				return fmt.Errorf("reading %s of %s: %w", name, commit, err)
			}
		}
		after, err := os.ReadFile(name)
		if err != nil && !errors.Is(err, os.ErrNotExist) {
			return err
		}
		if differs(name, string(before), string(after)) {
			fmt.Println(name)
		}
	}
	return names.Err()
}

// differs reports whether two versions of a file build differently. A missing file is empty.
func differs(name, before, after string) bool {
	switch {
	case strings.HasSuffix(name, "_test.go"):
		return false
	case path.Ext(name) == ".go":
		return !slices.Equal(goTokens(before), goTokens(after))
	case path.Base(name) == "go.mod":
		return !slices.Equal(modTokens(before), modTokens(after))
	}
	return before != after
}

// goTokens returns the tokens and //go: directives of a Go file, or nil if it has only a package clause.
// For a file that does not scan, it returns the whole text.
func goTokens(text string) []string {
	var s scanner.Scanner
	s.Init(token.NewFileSet().AddFile("", -1, len(text)), []byte(text), nil, scanner.ScanComments)
	var tokens []string
	for _, kind, literal := s.Scan(); kind != token.EOF; _, kind, literal = s.Scan() {
		switch {
		case kind.IsLiteral(), kind == token.COMMENT && strings.HasPrefix(literal, "//go:"):
			tokens = append(tokens, literal)
		case kind == token.RBRACE, kind == token.RPAREN:
			// A line break before the bracket, as after a comment, adds a separator.
			if last := len(tokens) - 1; last >= 0 && (tokens[last] == "," || tokens[last] == ";") {
				tokens = tokens[:last]
			}
			tokens = append(tokens, kind.String())
		case kind != token.COMMENT:
			tokens = append(tokens, kind.String())
		}
	}
	if s.ErrorCount > 0 {
		return []string{text}
	}
	if len(tokens) == 3 && tokens[0] == "package" {
		return nil
	}
	return tokens
}

// modTokens returns the words of a go.mod file, without its comments.
func modTokens(text string) []string {
	var tokens []string
	for line := range strings.Lines(text) {
		code, _, _ := strings.Cut(line, "//")
		tokens = append(tokens, strings.Fields(code)...)
	}
	return tokens
}
