/* Moves the clocks of a process as a suspend or a step of the date does. The file CLOCKS has the
   seconds to add to the time since the boot, and to the date. */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <stdarg.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/time.h>
#include <time.h>

static volatile int64_t *added;

__attribute__((constructor)) static void map_file(void) {
    added = mmap(NULL, 16, PROT_READ, MAP_SHARED, openat(AT_FDCWD, getenv("CLOCKS"), O_RDONLY), 0);
}

int clock_gettime(clockid_t clock, struct timespec *time) {
    static int (*real)(clockid_t, struct timespec *);
    if (!real) real = dlsym(RTLD_NEXT, "clock_gettime");
    int result = real(clock, time);
    if (added && clock == CLOCK_BOOTTIME) time->tv_sec += added[0];
    if (added && clock == CLOCK_REALTIME) time->tv_sec += added[1];
    return result;
}

int gettimeofday(struct timeval *restrict time, void *restrict zone) {
    struct timespec now;
    int result = clock_gettime(CLOCK_REALTIME, &now);
    *time = (struct timeval){now.tv_sec, now.tv_nsec / 1000};
    return result;
}

/* Without this file, Node.js reads CLOCK_BOOTTIME, which the file shows. */
int open64(const char *path, int flags, ...) {
    va_list rest;
    va_start(rest, flags);
    mode_t mode = va_arg(rest, mode_t);
    va_end(rest);
    if (strcmp(path, "/proc/uptime") != 0) return openat(AT_FDCWD, path, flags, mode);
    errno = ENOENT;
    return -1;
}
