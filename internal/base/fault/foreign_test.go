package fault_test

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/base/fault"
)

// explosive panics with itself, which package fmt does not survive.
type explosive struct{}

func (e explosive) Error() string { panic(e) }
func (e explosive) Is(error) bool { panic(e) }
func (e explosive) As(any) bool   { panic(e) }

type cyclic struct{}

func (cyclic) Error() string     { return "cyclic" }
func (c cyclic) Unwrap() []error { return []error{c, c} }

// boxed has a comparable type, whatever it holds.
type boxed struct{ value any }

func (boxed) Error() string { return "boxed" }

func TestAContainedErrorNeverPanics(t *testing.T) {
	for text, broken := range map[string]error{
		"a nil pointer of type *fs.PathError":                                   (*fs.PathError)(nil),
		"a value of type fault_test.explosive, which panics when it is printed": explosive{},
		"cyclic": cyclic{},
		"boxed":  boxed{[]int{1}},
	} {
		err := fault.Contain(broken)
		require.EqualError(t, err, text)
		require.False(t, errors.Is(err, boxed{[]int{1}}), text)
		require.False(t, errors.As(err, new(*strconv.NumError)), text)
		require.Equal(t, text, slog.AnyValue(err).Resolve().String())
	}
	require.True(t, fault.Is(errors.Join(io.EOF, (*fs.PathError)(nil)), io.EOF), "a match before the panic")
}

func TestAContainedErrorMatchesAndLogsLikeTheOriginal(t *testing.T) {
	require.NoError(t, fault.Contain(nil))
	original := fmt.Errorf("reading: %w", &fs.PathError{Op: "open", Path: "a", Err: io.EOF})
	err := fault.Contain(original)
	require.EqualError(t, err, original.Error())
	require.ErrorIs(t, err, io.EOF)
	found, ok := errors.AsType[*fs.PathError](err)
	require.True(t, ok)
	require.Equal(t, "a", found.Path)
	require.Same(t, original, slog.AnyValue(err).Resolve().Any())
}
