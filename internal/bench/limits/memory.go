package limits

import (
	"context"
	"os"
	"runtime/debug"
	"time"
)

// freshMemory returns the time that the first use of a page of memory takes. On a virtual machine
// that can vary tenfold from day to day, and it slows down systems whose memory grows. It uses at
// most 1 GiB.
func freshMemory(ctx context.Context, _ string, d time.Duration) (float64, error) {
	const block, most = 64 << 20, 1 << 30
	page := os.Getpagesize()
	var held [][]byte
	var took time.Duration
	for took < d && len(held) < most/block && ctx.Err() == nil {
		began := time.Now()
		b := make([]byte, block)
		for at := 0; at < len(b); at += page {
			b[at] = 1
		}
		took += time.Since(began)
		held = append(held, b)
	}
	pages := len(held) * block / page
	debug.FreeOSMemory() // free it for the next measurement, which must also fault its pages in
	if pages == 0 {
		return 0, ctx.Err()
	}
	return float64(took.Nanoseconds()) / 1e3 / float64(pages), nil
}
