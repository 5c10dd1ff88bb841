/* Time and threads. Each thread has a CPU of its own: it works for a while at one instant, and then
 * sleeps for as long as that work would have taken, or much longer if the seed stalls it. */
#include <xxhash.h>
#include "kernel.h"
#include "stack_switch.h"

#define TIMERS_MAX 8192
#define POINT_NS 30
#define CLOCK_READ_NS 200
#define SYSTEM_CALL_NS 1500
#define WORK_UNSEEN_MAX_NS 2000 /* by a thread that reads the clock */
#define WAKE_MAX_NS (60 * US)
#define SLOW_SITES_ONE_IN 24
#define WALL_START_NS (1800000000 * (int64_t)SECONDS)

uint64_t now_ns, trace_hash;
struct thread *current;
struct os_tuning tuning;
struct rng os_rng;
struct host hosts[HOSTS_MAX];

static struct timer *heap[TIMERS_MAX + 1]; /* from index 1 */
static unsigned timer_count;
static void *scheduler_stack;
static uint64_t points_left, site_salt;

void trace_add(const void *bytes, size_t len)
{
    trace_hash = XXH3_64bits_withSeed(bytes, len, trace_hash);
}

uint64_t rng_magnitude(struct rng *rng, uint64_t max)
{
    uint64_t bits = rng_below(rng, 64 - (uint64_t)__builtin_clzll(max | 1));
    return rng_below(rng, (max >> bits) + 1);
}

int64_t host_wall_ns(const struct host *host)
{
    return WALL_START_NS + (int64_t)now_ns + host->wall_offset_ns;
}

/* ---- timers ---- */

static bool is_before(const struct timer *a, const struct timer *b)
{
    return a->due_ns != b->due_ns ? a->due_ns < b->due_ns : a->order < b->order;
}

static void heap_settle(struct timer *timer, unsigned at)
{
    for (; at > 1 && is_before(timer, heap[at / 2]); at /= 2)
        (heap[at] = heap[at / 2])->place = at;
    for (unsigned child; (child = 2 * at) <= timer_count; at = child) {
        child += child < timer_count && is_before(heap[child + 1], heap[child]);
        if (!is_before(heap[child], timer))
            break;
        (heap[at] = heap[child])->place = at;
    }
    (heap[at] = timer)->place = at;
}

void timer_arm(struct timer *timer, uint64_t due_ns)
{
    static uint64_t order;
    CHECK(timer_count < TIMERS_MAX);
    timer->due_ns = due_ns > now_ns ? due_ns : now_ns;
    timer->order = order++;
    heap_settle(timer, timer->place ? timer->place : ++timer_count);
}

void timer_cancel(struct timer *timer)
{
    if (timer->place == 0)
        return;
    struct timer *last = heap[timer_count--];
    if (last != timer)
        heap_settle(last, timer->place);
    timer->place = 0;
}

/* ---- switching ---- */

static void *thread_main(void *arg)
{
    struct thread *t = arg;
    t->run(t->arg);
    t->ended = true;
    return scheduler_stack;
}

static void locals_enter(struct thread *t)
{
    struct process *p = t->process;
    if (p->image == NULL || p->locals_owner == t)
        return;
    if (p->locals_owner != NULL)
        memcpy(p->locals_owner->locals, p->image->locals, p->image->locals_bytes);
    memcpy(p->image->locals, t->locals, p->image->locals_bytes);
    p->locals_owner = t;
}

static void thread_retire(struct thread *t)
{
    struct process *p = t->process;
    struct thread **link = &p->threads;
    while (*link != t)
        link = &(*link)->next;
    *link = t->next;
    heap_unmap(p->heap, t->stack, STACK_BYTES);
    process_notify(p);
}

static void thread_resume(struct timer *timer)
{
    struct thread *t = container_from(timer, struct thread, timer);
    struct process *p = t->process;
    if (p->paused_until_ns > now_ns) {
        timer_arm(timer, p->paused_until_ns + os_below(WAKE_MAX_NS));
        return;
    }
    trace_hash = (trace_hash ^ now_ns ^ timer->order) * 0x9e3779b97f4a7c15u;
    locals_enter(t);
    current = t;
    if (t->stack_pointer != NULL)
        stack_switch(&scheduler_stack, t->stack_pointer);
    else
        stack_call(t, &scheduler_stack, (char *)t->stack + STACK_BYTES, thread_main);
    current = NULL;
    if (p->exiting)
        process_end(p, p->status);
    else if (t->ended)
        thread_retire(t);
}

static void thread_suspend(void)
{
    int error = errno;
    stack_switch(&current->stack_pointer, scheduler_stack);
    errno = error;
}

void thread_leave(void)
{
    thread_suspend();
    abort();
}

struct thread *thread_new(struct process *p, void *(*run)(void *arg), void *arg)
{
    struct thread *t = malloc(sizeof(*t));
    *t = (struct thread){.timer.fire = thread_resume,
                         .next = p->threads,
                         .process = p,
                         .stack = heap_map(p->heap, STACK_BYTES),
                         .run = run,
                         .arg = arg};
    if (p->image != NULL)
        memcpy(t->locals, p->image->initial_locals, p->image->locals_bytes);
    p->threads = t;
    timer_arm(&t->timer, now_ns + rng_magnitude(&os_rng, WAKE_MAX_NS + tuning.stall_max_ns));
    return t;
}

/* ---- waiting ---- */

void sleep_ns(uint64_t ns)
{
    uint64_t due_ns = now_ns + current->work_ns + ns;
    current->work_ns = 0;
    if (timer_count == 0 || heap[1]->due_ns > due_ns) {
        now_ns = due_ns;
        return;
    }
    timer_arm(&current->timer, due_ns);
    thread_suspend();
}

bool thread_await(bool (*condition)(void *arg), void *arg, uint64_t deadline_ns)
{
    struct thread *t = current;
    while (!condition(arg)) {
        if (now_ns >= deadline_ns)
            return false;
        t->awaited = condition;
        t->awaited_arg = arg;
        t->work_ns = 0;
        if (deadline_ns != NEVER)
            timer_arm(&t->timer, deadline_ns + os_below(WAKE_MAX_NS));
        thread_suspend();
        t->awaited = NULL;
    }
    return true;
}

void process_notify(struct process *p)
{
    for (struct thread *t = p->threads; t != NULL; t = t->next) {
        if (t->awaited != NULL && t->awaited(t->awaited_arg)) {
            t->awaited = NULL;
            timer_arm(&t->timer, now_ns + rng_magnitude(&os_rng, WAKE_MAX_NS));
        }
    }
}

/* ---- preemption ---- */

/* A thread is stalled for at most half of the time, so that long tasks still meet their deadlines.
 */
static uint64_t stall_draw(struct thread *t)
{
    uint64_t ns = os_below(4) == 0 ? os_below(tuning.stall_max_ns)
                                   : rng_magnitude(&os_rng, tuning.stall_max_ns);
    if (t->stalls_paid_ns > now_ns + 4 * tuning.stall_max_ns)
        return 0;
    t->stalls_paid_ns = (t->stalls_paid_ns > now_ns ? t->stalls_paid_ns : now_ns) + 2 * ns;
    return ns;
}

/* In each run a few places in the code stall far more often than the others, which widens races
 * that need several stalls, or one at a rarely executed place. */
static void preempt(const void *site)
{
    uint64_t offset = (uint64_t)((const char *)site - current->process->image->base);
    bool inside =
        offset < (uint64_t)(current->process->image->data - current->process->image->base);
    bool slow =
        inside && ((offset ^ site_salt) * 0x9e3779b97f4a7c15u >> 32) % SLOW_SITES_ONE_IN == 0;
    bool stalls = tuning.stall_one_in > 0 && os_below(tuning.stall_one_in) < (slow ? 16 : 1);
    points_left = os_below(2 * tuning.points_per_switch);
    sleep_ns(stalls ? stall_draw(current) : 0);
}

static inline void work(uint64_t ns, const void *site)
{
    if (current == NULL || current->process->image == NULL)
        return;
    current->work_ns += ns * tuning.cpu_slowness;
    if (current->step_stall_ns > 0)
        sleep_ns(rng_magnitude(&os_rng, current->step_stall_ns));
    if (points_left-- == 0)
        preempt(site);
}

void os_point(void)
{
    work(POINT_NS, __builtin_return_address(0));
}

void os_stage(void)
{
    uint64_t ns = current->stage_stall_ns;
    if (ns > 0 && current->stages_left-- == 0) {
        current->stage_stall_ns = 0;
        sleep_ns(ns);
    }
    work(POINT_NS, __builtin_return_address(0));
}

void process_stall_at_stage(struct process *p, unsigned stages, uint64_t ns)
{
    for (struct thread *t = p->threads; t != NULL; t = t->next) {
        t->stages_left = stages;
        t->stage_stall_ns = ns;
    }
}

void process_starve_control(struct process *p, uint64_t ns)
{
    for (struct thread *t = p->threads; t != nullptr; t = t->next)
        t->step_stall_ns = strcmp(t->name, "main") == 0 ? ns : 0;
}

void system_call(void)
{
    work(SYSTEM_CALL_NS, NULL);
}

uint64_t os_cpu_counter(void)
{
    work(CLOCK_READ_NS, __builtin_return_address(0));
    if (current->work_ns > WORK_UNSEEN_MAX_NS * tuning.cpu_slowness)
        sleep_ns(0);
    return now_ns + 1000 * SECONDS + current->process->host->monotonic_offset_ns;
}

void os_cpu_relax(void)
{
    sleep_ns(US);
}

int os_sched_yield(void)
{
    sleep_ns(20 * US);
    return 0;
}

/* ---- the scenario ---- */

static struct process *scenario_process;

struct task {
    void (*run)(void *arg), *arg;
};

static void *task_main(void *arg)
{
    struct task task = *(struct task *)arg;
    free(arg);
    task.run(task.arg);
    return NULL;
}

void spawn(void (*run)(void *arg), void *arg)
{
    struct task *task = malloc(sizeof(*task));
    *task = (struct task){run, arg};
    thread_new(scenario_process, task_main, task);
}

static void timer_fire_next(void)
{
    CHECK(timer_count > 0);
    struct timer *timer = heap[1];
    timer_cancel(timer);
    now_ns = timer->due_ns;
    timer->fire(timer);
}

static void machines_create(uint64_t seed, const struct os_tuning *chosen)
{
    tuning = *chosen;
    rng_seed(&os_rng, seed);
    site_salt = rng_next(&os_rng);
    for (unsigned i = 0; i < HOSTS_MAX; i++) {
        hosts[i] = (struct host){.index = i, .disk = disk_new(), .sync_ns = MS};
        snprintf(hosts[i].ip, sizeof(hosts[i].ip), "10.77.0.%u", i + 1 < HOSTS_MAX ? i + 1 : 254);
    }
    scenario_process = process_new(&hosts[HOSTS_MAX - 1], "scenario");
}

void os_run(uint64_t seed, const struct os_tuning *chosen, void (*scenario)(void *arg))
{
    machines_create(seed, chosen);
    spawn(scenario, NULL);
    for (const struct thread *first = scenario_process->threads; !first->ended;)
        timer_fire_next();
}

static struct thread caller;

static void caller_resume(struct timer *timer)
{
    caller.awaited = NULL;
    current = &caller;
}

static bool is_true(void *arg)
{
    return true;
}

void os_begin(uint64_t seed, const struct os_tuning *chosen)
{
    machines_create(seed, chosen);
    caller = (struct thread){.timer.fire = caller_resume, .process = scenario_process};
    current = scenario_process->threads = &caller;
}

void os_advance(uint64_t until_ns)
{
    caller.awaited = is_true;
    timer_arm(&caller.timer, until_ns);
    for (current = NULL; current == NULL;)
        timer_fire_next();
}
