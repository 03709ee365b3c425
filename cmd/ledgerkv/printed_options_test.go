package main

import (
	"bytes"
	"encoding/json"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"io/fs"
	"log/slog"
	"path"
	"path/filepath"
	"reflect"
	"regexp"
	"strings"
	"testing"
	"unsafe"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/client"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/config"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/connect"
	broker "github.com/ledgerkv/ledgerkv/examples/broker/config"
	"github.com/ledgerkv/ledgerkv/internal/api/rpc"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/archive"
	"github.com/ledgerkv/ledgerkv/kv/etcd"
	"github.com/ledgerkv/ledgerkv/kv/etcd/importer"
	"github.com/ledgerkv/ledgerkv/kv/server"
	"github.com/ledgerkv/ledgerkv/node"
	"github.com/ledgerkv/ledgerkv/secure"
)

const printedSecret = "Zq7vK2mX9pL4wR8tB3nY6cF1hJ5dG0sAeUoIi"

var (
	secretField = regexp.MustCompile(`(?i)(secret|secretkey|accesskey|token|password|passphrase)$`)
	optionsType = regexp.MustCompile(`(Options|Config|Flags|Settings)$`)
)

func TestNoOptionsStructPrintsASecret(t *testing.T) {
	t.Parallel()
	identity, err := secure.Load(secure.Options{Secret: printedSecret})
	require.NoError(t, err)
	all := []any{
		&kv.Options{}, &kv.HostOptions{}, &kv.ArchiveOptions{}, &client.Options{TLS: identity}, &secure.Options{},
		&node.Options{TLS: identity}, &server.Options{}, &server.PortOptions{}, &etcd.Options{}, &etcd.PortOptions{},
		&importer.DialOptions{}, &archive.Options{}, &broker.Config{}, &rpc.ConnOptions{},
		&config.Config{}, &config.Flags{}, &connect.Flags{Identity: identity},
	}
	require.NotContains(t, printedInEveryWay(identity), printedSecret)
	var listed []string
	for _, pointer := range all {
		value := reflect.ValueOf(pointer).Elem()
		listed = append(listed, strings.TrimPrefix(value.Type().PkgPath(), "github.com/ledgerkv/ledgerkv/")+"."+value.Type().Name())
		setSecrets(value)
		for _, v := range []any{pointer, value.Interface()} {
			require.NotContains(t, printedInEveryWay(v), printedSecret, value.Type())
		}
	}
	declared := optionsWithSecrets(t, filepath.Join("..", ".."))
	require.Contains(t, declared, "kv.Options")
	require.Subset(t, listed, declared, "list each struct with a secret here, and give it a Format method")

	printed := fmt.Sprintf("%+v", client.Options{Group: "orders", Token: printedSecret})
	require.Regexp(t, `Group:orders .* Token:\[hidden\] Secret: `, printed, "the other fields are printed as usual")
}

// setSecrets sets the fields of a struct, and of those in it, whose names suggest a secret.
func setSecrets(v reflect.Value) {
	for i := range v.NumField() {
		field := reflect.NewAt(v.Field(i).Type(), unsafe.Pointer(v.Field(i).UnsafeAddr())).Elem() // also if unexported
		switch {
		case field.Kind() == reflect.Struct:
			setSecrets(field)
		case field.Kind() == reflect.String && secretField.MatchString(v.Type().Field(i).Name):
			field.SetString(printedSecret)
		}
	}
}

// printedInEveryWay returns what fmt, slog and encoding/json make of a value, alone and inside others.
func printedInEveryWay(value any) string {
	var out bytes.Buffer
	for _, v := range []any{value, struct{ Options any }{value}, []any{value}, map[string]any{"options": value}} {
		for _, verb := range []string{"%v", "%+v", "%#v", "%s", "%q", "%d"} {
			fmt.Fprintf(&out, verb, v)
		}
		slog.New(slog.NewTextHandler(&out, nil)).Info("", "options", v)
		slog.New(slog.NewJSONHandler(&out, nil)).Info("", "options", v)
		fmt.Fprint(&out, json.NewEncoder(&out).Encode(v))
	}
	return out.String()
}

// optionsWithSecrets returns the exported options structs in the product's source that declare a secret.
func optionsWithSecrets(t *testing.T, root string) (names []string) {
	err := filepath.WalkDir(root, func(name string, entry fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if entry.Name() == "testdata" || entry.Name() == "harness" {
			return fs.SkipDir
		}
		if !strings.HasSuffix(name, ".go") || strings.HasSuffix(name, "_test.go") {
			return nil
		}
		file, err := parser.ParseFile(token.NewFileSet(), name, nil, parser.SkipObjectResolution)
		if err != nil {
			return err
		}
		dir := path.Dir(strings.TrimPrefix(filepath.ToSlash(name), "../../"))
		for n := range ast.Preorder(file) {
			if spec, ok := n.(*ast.TypeSpec); ok && spec.Name.IsExported() && declaresSecret(spec) {
				names = append(names, dir+"."+spec.Name.Name)
			}
		}
		return nil
	})
	require.NoError(t, err)
	return names
}

func declaresSecret(spec *ast.TypeSpec) bool {
	fields, ok := spec.Type.(*ast.StructType)
	if !ok || !optionsType.MatchString(spec.Name.Name) {
		return false
	}
	for _, field := range fields.Fields.List {
		for _, name := range field.Names {
			if types.ExprString(field.Type) == "string" && secretField.MatchString(name.Name) {
				return true
			}
		}
	}
	return false
}
