package profiles

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"html"
	"io"
	"net/http"
	"net/url"
	"os"
	"runtime"
	"runtime/pprof"
	"runtime/trace"
	"strconv"
	"strings"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/base/clock"
)

// Path is the prefix of the pages.
const Path = "/debug/pprof/"

// Serve serves the pages below Path.
func Serve(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("X-Content-Type-Options", "nosniff")
	w.Header().Set("Content-Type", "text/plain; charset=utf-8")
	seconds, _ := strconv.ParseFloat(r.URL.Query().Get("seconds"), 64)
	var d time.Duration // 0 unless seconds is a positive number
	if seconds > 0 {
		d = time.Duration(min(seconds, 1e9) * float64(time.Second))
	}
	var err error
	status := http.StatusInternalServerError
	switch name := strings.TrimPrefix(r.URL.Path, Path); name {
	case "":
		index(w)
	case "cmdline":
		fmt.Fprint(w, strings.Join(os.Args, "\x00"))
	case "symbol":
		err = symbols(w, r)
	case "profile":
		err = record(w, r, cmp.Or(d, 30*time.Second), pprof.StartCPUProfile, pprof.StopCPUProfile)
	case "trace":
		err = record(w, r, cmp.Or(d, time.Second), trace.Start, trace.Stop)
	default:
		status, err = named(w, r, name, d)
	}
	if err != nil {
		w.Header().Set("X-Go-Pprof", "1") // makes "go tool pprof" print the text
		w.Header().Del("Content-Disposition")
		http.Error(w, err.Error(), status)
	}
}

func index(w http.ResponseWriter) {
	w.Header().Set("Content-Type", "text/html; charset=utf-8")
	fmt.Fprintln(w, "<title>/debug/pprof/</title><ul>")
	for _, p := range pprof.Profiles() {
		fmt.Fprintf(w, "<li><a href=\"./%s?debug=1\">%s</a> (%d)\n",
			url.PathEscape(p.Name()), html.EscapeString(p.Name()), p.Count())
	}
	for _, page := range []string{"goroutine?debug=2", "profile?seconds=30", "trace?seconds=1", "cmdline", "symbol"} {
		fmt.Fprintf(w, "<li><a href=\"%s\">%[1]s</a>\n", page)
	}
	fmt.Fprintln(w, "</ul>")
}

// symbols names the functions at the addresses in the query or the body, which "+" separates.
func symbols(w http.ResponseWriter, r *http.Request) error {
	addresses, err := io.ReadAll(http.MaxBytesReader(w, r.Body, 1<<20))
	if err != nil {
		return err
	}
	fmt.Fprintln(w, "num_symbols: 1")
	for word := range strings.SplitSeq(cmp.Or(string(addresses), r.URL.RawQuery), "+") {
		pc, _ := strconv.ParseUint(word, 0, 64)
		if f := runtime.FuncForPC(uintptr(pc)); f != nil {
			fmt.Fprintf(w, "%#x %s\n", pc, f.Name())
		}
	}
	return nil
}

// record streams a CPU profile or a trace for d.
func record(w http.ResponseWriter, r *http.Request, d time.Duration, start func(io.Writer) error, stop func()) error {
	download(w, r, d)
	if err := start(w); err != nil {
		return err
	}
	defer stop()
	_ = clock.Sleep(r.Context(), d)
	return nil
}

// named writes a profile of runtime/pprof, or with the parameter seconds its change during d.
func named(w http.ResponseWriter, r *http.Request, name string, d time.Duration) (status int, err error) {
	p := pprof.Lookup(name)
	debug, _ := strconv.Atoi(r.FormValue("debug"))
	switch {
	case p == nil:
		return http.StatusNotFound, fmt.Errorf("there is no profile %.40q; %s lists them", name, Path)
	case r.FormValue("seconds") != "" && (d == 0 || debug != 0):
		return http.StatusBadRequest, errors.New("expected a positive number for seconds, and no debug with it")
	case debug == 0:
		download(w, r, d)
	}
	if gc, _ := strconv.Atoi(r.FormValue("gc")); gc > 0 && name == "heap" {
		runtime.GC()
	}
	if d == 0 {
		return http.StatusInternalServerError, p.WriteTo(w, debug)
	}
	var before, after bytes.Buffer
	err = p.WriteTo(&before, 0)
	_ = clock.Sleep(r.Context(), d)
	if err = errors.Join(err, p.WriteTo(&after, 0)); err == nil {
		err = writeDelta(w, &before, &after, d)
	}
	return http.StatusInternalServerError, err
}

// download prepares a binary answer that takes d longer than the server's write timeout allows.
func download(w http.ResponseWriter, r *http.Request, d time.Duration) {
	w.Header().Set("Content-Type", "application/octet-stream")
	w.Header().Set("Content-Disposition", fmt.Sprintf("attachment; filename=%q", strings.TrimPrefix(r.URL.Path, Path)))
	if s, ok := r.Context().Value(http.ServerContextKey).(*http.Server); ok && s.WriteTimeout > 0 {
		// Where the deadline can't be moved, the server's own applies.
		_ = http.NewResponseController(w).SetWriteDeadline(time.Now().Add(s.WriteTimeout + d))
	}
}
