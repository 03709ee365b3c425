package fs

import "syscall"

// others lists the temporary errors that are specific to Windows (winerror.h).
var others = []lack{
	{syscall.Errno(112), fullDisk},                                                     // ERROR_DISK_FULL
	{syscall.Errno(39), fullDisk},                                                      // ERROR_HANDLE_DISK_FULL
	{syscall.Errno(1295), fullQuota},                                                   // ERROR_DISK_QUOTA_EXCEEDED
	{syscall.Errno(4), "this process can't open more files"},                           // ERROR_TOO_MANY_OPEN_FILES
	{syscall.Errno(5), "access to the file is denied"},                                 // ERROR_ACCESS_DENIED
	{syscall.Errno(8), "memory has run out; free some"},                                // ERROR_NOT_ENOUGH_MEMORY
	{syscall.Errno(14), "memory has run out; free some"},                               // ERROR_OUTOFMEMORY
	{syscall.Errno(1450), "the system is short of a resource"},                         // ERROR_NO_SYSTEM_RESOURCES
	{syscall.Errno(1455), "memory has run out; free some, or enlarge the paging file"}, // ERROR_COMMITMENT_LIMIT
	{syscall.Errno(32), "another program holds the file"},                              // ERROR_SHARING_VIOLATION
	{syscall.Errno(33), "another program has locked a part of the file"},               // ERROR_LOCK_VIOLATION
}
