// Swift's tasks run on the queues of libdispatch, whose idle threads end. The next caller that has work for a queue
// starts a thread, and sleeps for as long as the system refuses it. That caller may be an event loop.
// The linker sends both calls here. The caller goes on at once, and a spare thread serves the queue.
#define _GNU_SOURCE
#include "CSpareThreads.h"

#include <errno.h>
#include <pthread.h>
#include <stdbool.h>
#include <stdlib.h>
#include <unistd.h>

int __real_pthread_create(pthread_t *, const pthread_attr_t *, void *(*)(void *), void *);

/// One for each of the four priorities of tasks, one for serial queues, and one that asks the system again.
enum { SPARES = 6 };

/// A thread that libdispatch counts as started. Its limit of threads for each queue bounds their number.
struct debt {
    void *(*routine)(void *);
    void *queue;
    struct debt *next;
};

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static pthread_cond_t has_debt = PTHREAD_COND_INITIALIZER;
static struct debt *debts;
/// The queue that each spare thread serves, or NULL.
static void *served[SPARES];
/// Whether a spare thread asks the system for threads.
static bool is_asking;
static _Atomic bool has_spares;

/// The routine of the thread that this one could not start last, and whether libdispatch insists on it.
static _Thread_local void *(*refused)(void *);
static _Thread_local bool insists;

static bool is_served(const void *queue) {
    for (int spare = 0; spare < SPARES; spare++)
        if (served[spare] == queue) return true;
    return false;
}

static struct debt take(struct debt **link) {
    struct debt debt = **link;
    free(*link);
    *link = debt.next;
    return debt;
}

static int start_detached(void *(*routine)(void *), void *argument) {
    pthread_t thread;
    int code = __real_pthread_create(&thread, NULL, routine, argument);
    if (code == 0) pthread_detach(thread);
    return code;
}

/// A busy queue never gives a thread back, so it gets only one spare. Its further threads wait for the system.
static void *run_spare(void *place) {
    void **own_queue = place;
    pthread_setname_np(pthread_self(), "spare");
    pthread_mutex_lock(&lock);
    for (;;) {
        struct debt **link = &debts;
        while (*link != NULL && is_served((*link)->queue)) link = &(*link)->next;
        if (*link != NULL) {
            struct debt debt = take(link);
            *own_queue = debt.queue;
            pthread_cond_signal(&has_debt);
            pthread_mutex_unlock(&lock);
            debt.routine(debt.queue);
            pthread_mutex_lock(&lock);
            *own_queue = NULL;
        } else if (debts != NULL && !is_asking) {
            is_asking = true;
            pthread_mutex_unlock(&lock);
            sleep(1);
            pthread_mutex_lock(&lock);
            while (debts != NULL && start_detached(debts->routine, debts->queue) == 0) take(&debts);
            is_asking = false;
        } else {
            pthread_cond_wait(&has_debt, &lock);
        }
    }
}

static int owe(void *(*routine)(void *), void *queue) {
    struct debt *debt = malloc(sizeof *debt);
    if (debt == NULL) return EAGAIN;
    pthread_mutex_lock(&lock);
    *debt = (struct debt){routine, queue, debts};
    debts = debt;
    pthread_cond_signal(&has_debt);
    pthread_mutex_unlock(&lock);
    return 0;
}

int tern_keep_spare_threads(void) {
    for (int spare = 0; spare < SPARES; spare++) {
        int code = start_detached(run_spare, &served[spare]);
        if (code != 0) return code;
    }
    has_spares = true;
    return 0;
}

/// Every other caller gets the system's answer. libdispatch detaches its threads, and does not read their IDs.
int __wrap_pthread_create(
    pthread_t *thread, const pthread_attr_t *attributes, void *(*routine)(void *), void *argument) {
    bool is_repeated = insists && refused == routine;
    int code = is_repeated ? owe(routine, argument) : __real_pthread_create(thread, attributes, routine, argument);
    refused = code == EAGAIN && !is_repeated ? routine : NULL;
    insists = false;
    return code;
}

/// libdispatch calls this before it repeats a call that has failed for lack of threads or memory.
void __wrap__dispatch_temporary_resource_shortage(void) {
    insists = has_spares && refused != NULL && !insists;
    if (insists) return;
    refused = NULL;
    sleep(1);
}
