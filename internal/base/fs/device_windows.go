package fs

import "syscall"

// noOperation lists the errors by which a file system reports that it can't sync directories
// (winerror.h). A process without write access would already have failed to open the directory.
var noOperation = []error{
	syscall.Errno(1),  // ERROR_INVALID_FUNCTION
	syscall.Errno(5),  // ERROR_ACCESS_DENIED
	syscall.Errno(6),  // ERROR_INVALID_HANDLE
	syscall.Errno(50), // ERROR_NOT_SUPPORTED
	syscall.Errno(87), // ERROR_INVALID_PARAMETER
}

// deviceOf returns a number that identifies the volume that holds dir.
func deviceOf(dir string) (uint64, error) {
	f, err := openDir(dir)
	if err != nil {
		return 0, err
	}
	defer f.Close()
	raw, err := f.SyscallConn()
	if err != nil {
		return 0, err
	}
	var info syscall.ByHandleFileInformation
	var failed error
	if err := raw.Control(func(fd uintptr) { failed = syscall.GetFileInformationByHandle(syscall.Handle(fd), &info) }); err != nil {
		return 0, err
	}
	return uint64(info.VolumeSerialNumber), failed
}
