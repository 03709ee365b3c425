package archivetest

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"slices"
	"sync"
	"testing"

	"github.com/ledgerkv/ledgerkv/kv/archive"
)

// TestStorage checks that s behaves as archive.Storage requires. The storage must be empty. The
// parameter "listed" is the number of small files that TestStorage writes to test List. If the
// storage fetches its listings in pages, choose more files than fit in one page.
func TestStorage(t *testing.T, s archive.Storage, listed int) {
	t.Run("Missing", func(t *testing.T) {
		if _, err := s.Get(t.Context(), "none/file"); !errors.Is(err, fs.ErrNotExist) {
			t.Errorf("Get of a missing file returned %v, expected fs.ErrNotExist", err)
		}
		must(t, s.Delete(t.Context(), "none/file"))
		expectList(t, s, "none", nil)
	})
	t.Run("Replace", func(t *testing.T) {
		for _, size := range []int{9 << 20, 1, 0} {
			data := bytes.Repeat([]byte{byte(size)}, size)
			must(t, s.Put(t.Context(), "replaced/file", data))
			got, err := s.Get(t.Context(), "replaced/file")
			must(t, err)
			if !bytes.Equal(got, data) {
				t.Errorf("Get returned %d bytes that differ from the %d that were put", len(got), size)
			}
			expectSize(t, s, "replaced", "replaced/file", size)
		}
		expectList(t, s, "replaced", []string{"replaced/file"})
		must(t, s.Delete(t.Context(), "replaced/file"))
		expectList(t, s, "replaced", nil)
	})
	t.Run("List", func(t *testing.T) { testList(t, s, listed) })
	t.Run("Canceled", func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		if err := s.Put(ctx, "canceled/file", nil); !errors.Is(err, context.Canceled) {
			t.Errorf("Put with a canceled context returned %v", err)
		}
		expectList(t, s, "canceled", nil)
	})
}

func testList(t *testing.T, s archive.Storage, files int) {
	must(t, s.Put(t.Context(), "listed-not/file", []byte("x")))
	names, errs := make([]string, files), make([]error, 4)
	var wg sync.WaitGroup
	for worker := range errs {
		wg.Go(func() {
			for i := worker; i < files && errs[worker] == nil; i += len(errs) {
				names[i] = fmt.Sprintf("listed/%d/%06d", i%2, i)
				errs[worker] = s.Put(t.Context(), names[i], []byte("x"))
			}
		})
	}
	wg.Wait()
	must(t, errors.Join(errs...))
	slices.Sort(names)
	expectList(t, s, "listed", names)
}

func expectList(t *testing.T, s archive.Storage, dir string, want []string) {
	t.Helper()
	got, err := s.List(t.Context(), dir)
	must(t, err)
	slices.Sort(got)
	if !slices.Equal(got, want) {
		t.Errorf("List(%q) returned %d names, expected %d: %.200s", dir, len(got), len(want), fmt.Sprint(got))
	}
}

func expectSize(t *testing.T, s archive.Storage, dir, name string, want int) {
	t.Helper()
	sizer, ok := s.(archive.Sizer)
	if !ok {
		return
	}
	got, err := sizer.Sizes(t.Context(), dir)
	if errors.Is(err, errors.ErrUnsupported) {
		return
	}
	must(t, err)
	if !maps.Equal(got, map[string]int64{name: int64(want)}) {
		t.Errorf("Sizes(%q) returned %v, expected %s with %d bytes", dir, got, name, want)
	}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
