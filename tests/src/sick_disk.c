// A library for LD_PRELOAD that makes calls on some files slow, hung or failing (sick_disk.rs).
//
// SICK_DISK names a symbolic link whose target is the rule: "CALLS MILLISECONDS PART_OF_PATH".
// CALLS has the letters r, w and s for reads, writes and syncs. -1 hangs, and -2 fails.
#define _GNU_SOURCE
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/syscall.h>
#include <unistd.h>

static int milliseconds(char call, int fd) {
    char rule[256] = "", calls[8], part[128], link[32], path[1024] = "";
    const char *control = getenv("SICK_DISK");
    int ms;
    if (!control || readlink(control, rule, sizeof rule - 1) < 0) return 0;
    if (sscanf(rule, "%7s %d %127s", calls, &ms, part) != 3 || !strchr(calls, call)) return 0;
    snprintf(link, sizeof link, "/proc/self/fd/%d", fd);
    return readlink(link, path, sizeof path - 1) > 0 && strstr(path, part) ? ms : 0;
}

static int fails(char call, int fd) {
    int ms, before = errno;
    while ((ms = milliseconds(call, fd)) == -1) usleep(50000);
    if (ms > 0) usleep(ms * 1000);
    errno = ms == -2 ? EIO : before;
    return ms == -2;
}

ssize_t read(int fd, void *to, size_t n) { return fails('r', fd) ? -1 : syscall(SYS_read, fd, to, n); }
ssize_t write(int fd, const void *from, size_t n) { return fails('w', fd) ? -1 : syscall(SYS_write, fd, from, n); }
int fsync(int fd) { return fails('s', fd) ? -1 : syscall(SYS_fsync, fd); }
int fdatasync(int fd) { return fails('s', fd) ? -1 : syscall(SYS_fdatasync, fd); }

ssize_t pread64(int fd, void *to, size_t n, off64_t at) {
    return fails('r', fd) ? -1 : syscall(SYS_pread64, fd, to, n, at);
}

ssize_t pwrite64(int fd, const void *from, size_t n, off64_t at) {
    return fails('w', fd) ? -1 : syscall(SYS_pwrite64, fd, from, n, at);
}
