package pebble

import (
	"syscall"
	"unsafe"
)

// preferHugePages asks for large pages, which make random reads faster. A single write then makes 2 MiB resident, so
// it is only for memory that is about to be filled.
func preferHugePages(words []uint64) {
	memory := unsafe.Slice((*byte)(unsafe.Pointer(unsafe.SliceData(words))), 8*len(words))
	_ = syscall.Madvise(memory, syscall.MADV_HUGEPAGE) // It is only a hint.
}
