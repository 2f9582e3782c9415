// A library for LD_PRELOAD that makes all timers of a QEMU guest run SLOWDOWN times more slowly.
//
// To the guest, its emulated CPUs then look that much faster, so Kubernetes' default probes and leases hold. QEMU's own -icount would emulate
// all CPUs in one thread, and libfaketime 0.9.10 does not stretch a ppoll of less than a second.
#define _GNU_SOURCE
#include <dlfcn.h>
#include <poll.h>
#include <signal.h>
#include <stdint.h>
#include <time.h>

static const int64_t SECOND = 1000000000;
// QEMU's idle threads pass deadlines from this clock to the kernel. If the clock fell behind the kernel's, they would never sleep.
static const int64_t HEAD_START = SECOND * 60 * 60 * 24 * 3650;

static int64_t to_nanoseconds(const struct timespec *time) {
  return time->tv_sec * SECOND + time->tv_nsec;
}

static struct timespec to_timespec(int64_t nanoseconds) {
  return (struct timespec){.tv_sec = nanoseconds / SECOND, .tv_nsec = nanoseconds % SECOND};
}

// QEMU derives the guest's timers from the monotonic clock.
int clock_gettime(clockid_t clock, struct timespec *time) {
  static typeof(clock_gettime) *_Atomic original;
  if (!original) original = dlsym(RTLD_NEXT, "clock_gettime");
  int result = original(clock, time);
  if (result == 0 && clock == CLOCK_MONOTONIC) *time = to_timespec(HEAD_START + to_nanoseconds(time) / SLOWDOWN);
  return result;
}

// QEMU's main loop waits here for the next timer.
int ppoll(struct pollfd *files, nfds_t count, const struct timespec *timeout, const sigset_t *signals) {
  static typeof(ppoll) *_Atomic original;
  if (!original) original = dlsym(RTLD_NEXT, "ppoll");
  if (!timeout) return original(files, count, NULL, signals);
  struct timespec stretched = to_timespec(to_nanoseconds(timeout) * SLOWDOWN);
  return original(files, count, &stretched, signals);
}
