//go:build unix

package pebble

import (
	"runtime"
	"syscall"
	"unsafe"
)

// allocate returns n zero values without pointers, outside of the Go heap: the garbage collector lets
// as much garbage accumulate as the heap holds. Pages take no memory until they are written. They are
// released when owner is, so it has to stay reachable while they are in use. One call of release frees them sooner.
func allocate[T, Owner any](owner *Owner, n int) (_ []T, release func()) {
	mem, err := syscall.Mmap(-1, 0, n*int(unsafe.Sizeof(*new(T))),
		syscall.PROT_READ|syscall.PROT_WRITE, syscall.MAP_ANON|syscall.MAP_PRIVATE)
	if err != nil {
		return make([]T, n), func() {}
	}
	cleanup := runtime.AddCleanup(owner, func(mem []byte) { _ = syscall.Munmap(mem) }, mem)
	return unsafe.Slice((*T)(unsafe.Pointer(unsafe.SliceData(mem))), n), func() {
		cleanup.Stop()
		runtime.KeepAlive(owner) // Otherwise the cleanup may be queued already, and unmap the memory again.
		_ = syscall.Munmap(mem)
	}
}
