// Lets the programs start with glibc 2.34 and the C++ library of GCC 11, as RHEL 9 and its relatives have them.
// Swift's runtime calls three functions that got a new version later. These definitions take the calls, and pass them
// on to the older versions.
#if defined(__x86_64__)
__asm__(".symver old_hypot, hypot@GLIBC_2.2.5");
__asm__(".symver old_hypotf, hypotf@GLIBC_2.2.5");
__asm__(".symver old_wait, _ZNSt18condition_variable4waitERSt11unique_lockISt5mutexE@GLIBCXX_3.4.11");

double old_hypot(double, double);
float old_hypotf(float, float);
void old_wait(void *, void *);

// Hidden, so that the loader does not take them for the libraries' own.
#define HIDDEN __attribute__((visibility("hidden")))

HIDDEN double hypot(double x, double y) { return old_hypot(x, y); }

HIDDEN float hypotf(float x, float y) { return old_hypotf(x, y); }

/// std::condition_variable::wait
HIDDEN void _ZNSt18condition_variable4waitERSt11unique_lockISt5mutexE(void *variable, void *lock) {
  old_wait(variable, lock);
}
#endif
