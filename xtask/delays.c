// The library that `with-delays` preloads. It sleeps instead of computing, so many tests can run at once.
#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/socket.h>
#include <sys/uio.h>
#include <time.h>
#include <unistd.h>

// A thread is delayed at one in this many opportunities, and for at most a quarter of its time.
enum { ODDS = 12, REST_FACTOR = 3 };

static bool is_delayed;
static thread_local unsigned seed;
static thread_local int64_t next_delay_us;

// Compilers and third-party clients run at full speed. Cargo puts each test's executable in a directory named `out`.
[[gnu::constructor]] static void select_process(void) {
    is_delayed = !strcmp(program_invocation_short_name, "ottla") || strstr(program_invocation_name, "/out/");
}

static void delay(void) {
    if (!is_delayed) return;
    struct timespec now;
    clock_gettime(CLOCK_MONOTONIC, &now);
    int64_t now_us = now.tv_sec * 1000000 + now.tv_nsec / 1000;
    if (!seed) seed = (unsigned)now.tv_nsec;
    if (now_us < next_delay_us || rand_r(&seed) % ODDS) return;
    // Short delays are the more common ones.
    int64_t delay_us = rand_r(&seed) % (DELAY_MAX_MS * 1000);
    delay_us >>= rand_r(&seed) % 5;
    next_delay_us = now_us + (1 + REST_FACTOR) * delay_us;
    int saved = errno;
    usleep((useconds_t)delay_us);
    errno = saved;
}

#define DELAY_AROUND(type, name, parameters, arguments) \
    type name parameters { \
        static type(*real) parameters; \
        if (!real) real = dlsym(RTLD_NEXT, #name); \
        delay(); \
        type result = real arguments; \
        delay(); \
        return result; \
    }

DELAY_AROUND(ssize_t, send, (int fd, const void *data, size_t size, int flags), (fd, data, size, flags))
DELAY_AROUND(ssize_t, recv, (int fd, void *data, size_t size, int flags), (fd, data, size, flags))
DELAY_AROUND(ssize_t, write, (int fd, const void *data, size_t size), (fd, data, size))
DELAY_AROUND(ssize_t, writev, (int fd, const struct iovec *parts, int count), (fd, parts, count))
DELAY_AROUND(int, fsync, (int fd), (fd))
DELAY_AROUND(int, fdatasync, (int fd), (fd))
DELAY_AROUND(int, rename, (const char *from, const char *to), (from, to))
DELAY_AROUND(int, epoll_wait, (int fd, struct epoll_event *events, int count, int ms), (fd, events, count, ms))
