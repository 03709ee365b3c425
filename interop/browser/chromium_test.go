package browser

import (
	"context"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/chromedp/cdproto/cdp"
	"github.com/chromedp/cdproto/emulation"
	"github.com/chromedp/cdproto/log"
	"github.com/chromedp/cdproto/runtime"
	"github.com/chromedp/chromedp"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// patience bounds every wait.
const patience = time.Minute

var screenshots = flag.String("screenshots", os.Getenv("PAGE_SCREENSHOTS"),
	"the `directory` for screenshots; none are taken when nothing is said")

// tab is a page in a browser of its own.
type tab struct {
	t   *testing.T
	ctx context.Context

	mu sync.Mutex
	// faults are what the browser complained of: errors of scripts, and what the policy forbids.
	faults []string
}

// open starts Chromium, restricted to 127.0.0.1, and opens a page.
func open(t *testing.T, url string, scripts bool) *tab {
	t.Helper()
	path := ""
	for _, name := range []string{os.Getenv("CHROMIUM"), "chromium", "chromium-browser", "google-chrome"} {
		if found, err := exec.LookPath(name); name != "" && err == nil {
			path = found
			break
		}
	}
	require.NotEmpty(t, path, "no Chromium on the PATH: install it (Debian: apt-get install chromium), or say in CHROMIUM where it is")
	options := append(chromedp.DefaultExecAllocatorOptions[:],
		chromedp.ExecPath(path), chromedp.UserDataDir(t.TempDir()), chromedp.DisableGPU,
		chromedp.Flag("disable-quic", true), chromedp.Flag("disable-component-update", true), chromedp.Flag("no-proxy-server", true),
		chromedp.Flag("host-resolver-rules", "MAP * ~NOTFOUND, EXCLUDE 127.0.0.1"),
		chromedp.WindowSize(1280, 800), chromedp.WSURLReadTimeout(patience))
	if os.Geteuid() == 0 {
		options = append(options, chromedp.NoSandbox) // it does not start as root otherwise
	}
	ctx, end := chromedp.NewExecAllocator(context.Background(), options...)
	t.Cleanup(end)
	ctx, end = chromedp.NewContext(ctx)
	t.Cleanup(end)
	b := &tab{t: t, ctx: ctx}
	require.NoError(t, chromedp.Listen(ctx, b.listen))
	tell(b, emulation.SetScriptExecutionDisabled, emulation.SetScriptExecutionDisabledParams{Value: !scripts})
	run(b, chromedp.Navigate(url))
	return b
}

func (b *tab) listen(event any) {
	b.mu.Lock()
	defer b.mu.Unlock()
	switch e := event.(type) {
	case *runtime.EventExceptionThrown:
		b.faults = append(b.faults, e.ExceptionDetails.Text+" "+e.ExceptionDetails.URL)
	case *log.EventEntryAdded:
		if e.Entry.Level == log.EntryLevelError {
			b.faults = append(b.faults, e.Entry.Text+" "+e.Entry.URL)
		}
	}
}

// run acts on the page.
func run[T any](b *tab, action chromedp.Action[T]) T {
	b.t.Helper()
	ctx, cancel := context.WithTimeout(b.ctx, patience)
	defer cancel()
	result, err := chromedp.Run(ctx, action)
	require.NoError(b.t, err)
	return result
}

// tell sends the browser a command.
func tell[P, R any](b *tab, command cdp.Command[P, R], params P) {
	b.t.Helper()
	ctx, cancel := context.WithTimeout(b.ctx, patience)
	defer cancel()
	_, err := chromedp.Call(ctx, command, params)
	require.NoError(b.t, err)
}

// text returns the text of the elements that a selector matches, without using the page's scripts.
func (b *tab) text(selector string) string {
	b.t.Helper()
	text, err := b.tryText(selector)
	require.NoError(b.t, err)
	return text
}

// tryText is text for a page that may be reloading, which aborts the evaluation.
func (b *tab) tryText(selector string) (string, error) {
	ctx, cancel := context.WithTimeout(b.ctx, patience)
	defer cancel()
	script := "[...document.querySelectorAll(`" + selector + "`)].map(e => e.innerText).join('\\n')"
	text, err := chromedp.Run(ctx, chromedp.Evaluate[string](script))
	return strings.Join(strings.Fields(text), " "), err
}

// await waits until the elements say all parts.
func (b *tab) await(selector string, parts ...string) {
	b.t.Helper()
	require.EventuallyWithT(b.t, func(t *assert.CollectT) {
		text, err := b.tryText(selector)
		assert.NoError(t, err)
		for _, p := range parts {
			assert.Contains(t, text, p)
		}
	}, patience, 50*time.Millisecond, selector)
}

// requireNoFaults checks that the browser has reported no error so far.
func (b *tab) requireNoFaults() {
	b.t.Helper()
	b.mu.Lock()
	defer b.mu.Unlock()
	require.Empty(b.t, b.faults)
}

// forgiveStatus forgets that the browser has loaded pages with a status, which it reports as an error.
func (b *tab) forgiveStatus(status int) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.faults = slices.DeleteFunc(b.faults, func(fault string) bool {
		return strings.Contains(fault, fmt.Sprint("responded with a status of ", status))
	})
}

// shoot takes screenshots of the whole page, light and dark, for a desk and a phone.
func (b *tab) shoot(name string) {
	b.t.Helper()
	if *screenshots == "" {
		return
	}
	require.NoError(b.t, os.MkdirAll(*screenshots, 0o700))
	for _, scheme := range []string{"light", "dark"} {
		for _, size := range []struct {
			name  string
			width int64
		}{{"1280", 1280}, {"390", 390}} {
			tell(b, emulation.SetEmulatedMedia, emulation.SetEmulatedMediaParams{
				Features: []*emulation.MediaFeature{{Name: "prefers-color-scheme", Value: scheme}},
			})
			tell(b, emulation.SetDeviceMetricsOverride, emulation.SetDeviceMetricsOverrideParams{
				Width: size.width, Height: 800, DeviceScaleFactor: 1, Mobile: size.width < 500,
			})
			image := run(b, chromedp.FullScreenshot(100))
			require.NoError(b.t, os.WriteFile(filepath.Join(*screenshots, name+"-"+scheme+"-"+size.name+".png"), image, 0o600))
		}
	}
	tell(b, emulation.ClearDeviceMetricsOverride, cdp.Empty{})
}

// shootWindow takes a screenshot of the top of the page, as the README has it.
func (b *tab) shootWindow(name string) {
	b.t.Helper()
	if *screenshots == "" {
		return
	}
	require.NoError(b.t, os.MkdirAll(*screenshots, 0o700))
	tell(b, emulation.SetDeviceMetricsOverride, emulation.SetDeviceMetricsOverrideParams{
		Width: 1100, Height: 430, DeviceScaleFactor: 1,
	})
	image := run(b, chromedp.CaptureScreenshot())
	require.NoError(b.t, os.WriteFile(filepath.Join(*screenshots, name+".png"), image, 0o600))
	tell(b, emulation.ClearDeviceMetricsOverride, cdp.Empty{})
}
