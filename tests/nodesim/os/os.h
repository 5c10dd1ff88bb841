/* A simulated operating system for the node's unchanged main() (ADR 41): machines with a clock, a
 * disk and an address, processes with threads, and TCP as a byte stream.
 *
 * Everything runs on one real thread, and the seed decides every outcome. A function named os_NAME
 * replaces the library function NAME in a process; the scenario's threads may call them too.
 * Times are in nanoseconds. Sizes are small and fixed, and exceeding one fails the run. */
#pragma once
#include <stdint.h>
#include <sys/types.h>
#include "rng.h"
#include "text.h"

#define US 1000ull
#define MS 1000000ull
#define SECONDS 1000000000ull
#define NEVER UINT64_MAX
#define HOSTS_MAX 12

struct process;
struct disk;

/* The same layout as Control in tests/lib/failing_allocator.py, which describes it. */
struct allocation_schedule {
    uint64_t calls, failures, caller, first, run, period;
};

/* The scenario sets the faults directly. */
struct host {
    unsigned index; /* the address is 10.77.0.(index + 1); the last host has 10.77.0.254 */
    char ip[16];
    bool off;
    int64_t wall_offset_ns;
    uint64_t monotonic_offset_ns;        /* must never decrease */
    unsigned cut_to[HOSTS_MAX];          /* nonzero: packets to that host are lost */
    unsigned bus_cut_to[HOSTS_MAX];      /* the same for the cluster bus alone */
    unsigned bus_port_cut_to[HOSTS_MAX]; /* the same for the links that this host opens */
    unsigned client_cut_to[HOSTS_MAX];   /* the same for all connections but those of the bus */
    uint64_t extra_latency_ns;           /* for packets from this host */
    uint64_t latency_to_ns[HOSTS_MAX];   /* the same for those to one host */
    struct disk *disk;
    uint64_t name_changes; /* counts renames and removals */
    bool disk_full;
    int sync_error; /* the errno of every sync; 0: none */
    uint64_t disk_hangs_until_ns, sync_ns;
    bool syncs_hang, changes_hang;    /* until they are cleared */
    unsigned allocation_fails_one_in; /* 0: none */
    struct allocation_schedule allocations;
};
extern struct host hosts[HOSTS_MAX];
extern uint64_t packets_dropped; /* by cut links */
/* The name node-I.test resolves to the address of entry I - 1, and does not resolve if that is
 * NULL. */
extern const struct host *named_hosts[HOSTS_MAX];

/* How this run's machines behave without a fault. */
struct os_tuning {
    unsigned points_per_switch; /* the mean number of os_point() calls between preemptions */
    unsigned cpu_slowness;      /* multiplies the time that all work takes */
    unsigned stall_one_in;      /* of the preemptions; 0: none */
    uint64_t stall_max_ns, latency_ns;
    size_t socket_buffer_bytes;
    bool splits_segments;
    bool needs_acks; /* as in Linux, a sender without acknowledgements stops at its first timeout */
    bool zeroes_torn_tails; /* after a power cut, a file can have its new size without the data */
};

/* Loads the node's shared object. Call it once, before any fork. */
void os_load(const char *path);
/* Runs the scenario as the first thread, on the last host, until it returns. */
void os_run(uint64_t seed, const struct os_tuning *tuning, void (*scenario)(void *arg));
/* These replace os_run() for a scenario that stays on the caller's stack, and so must not block.
 * os_advance() returns at that time, or soon after one of the scenario's sockets has changed. */
void os_begin(uint64_t seed, const struct os_tuning *tuning);
void os_advance(uint64_t until_ns);

/* ---- time and threads ---- */

extern uint64_t now_ns;
int64_t host_wall_ns(const struct host *host);
void sleep_ns(uint64_t ns);
/* Starts another thread of the scenario. */
void spawn(void (*run)(void *arg), void *arg);
/* Returns a number of at most `max`, whose order of magnitude is uniformly distributed. */
uint64_t rng_magnitude(struct rng *rng, uint64_t max);

/* ---- processes ---- */

/* Receives a command that a process sends to a client port, with spaces between its words, and cut
 * after 255 bytes. It runs on the sender's thread, and must not wait. It does not receive what
 * follows a MULTI on that connection, which is how the tool tries out its permissions. */
typedef void command_observer(const struct process *from, const struct host *to,
                              const char *command);

struct process_options {
    struct host *host;
    const char *name;        /* in the history */
    const char *const *argv; /* ends with NULL */
    const char *const *env;  /* NAME=VALUE; ends with NULL */
    bool tiny_slices;
    unsigned tiny_thresholds; /* see threshold.h */
    unsigned view_item_us; /* to read an item of a frozen view, so that writes meet a small one */
    command_observer *on_command; /* NULL: none */
};
#define STATUS_RUNNING (-1)
#define STATUS_KILLED (-2)

/* The result stays valid for the whole run. An abort or a leak in the process fails the run. */
struct process *process_start(const struct process_options *options);
/* Returns the exit status, or one of STATUS_*. */
int process_status(const struct process *p);
void process_kill(struct process *p);
void process_terminate(struct process *p); /* SIGTERM */
void process_pause(struct process *p, uint64_t ns);
/* Stalls each lcore once, when it has passed that many boundaries between the stages of its loop.
 */
void process_stall_at_stage(struct process *p, unsigned stages, uint64_t ns);
/* Stalls the control thread for up to that long at each ordered atomic access and system call, so
 * that the lcores act on its mail before its next step. 0 ends that. */
void process_starve_control(struct process *p, uint64_t ns);
void process_resume(struct process *p);
/* Kills the host's processes without a packet to their peers, and loses unsynced writes. The host
 * stays off until the scenario clears `off`. */
void host_power_cut(struct host *host);

/* ---- disks ---- */

struct disk *disk_new(void);
/* Creates or replaces a file, durably. Paths are absolute, and processes start in "/". */
void disk_put(struct host *host, const char *path, const char *text);
void disk_mkdir(struct host *host, const char *path);
/* Copies the files whose path starts with the prefix, as cp would. Either disk may be a backup. */
void disk_copy(struct host *host, struct disk *to, const struct disk *from, const char *prefix);
void disk_remove(struct disk *disk, const char *prefix);
/* Writes the files into a real directory. */
void disk_export(const struct disk *disk, const char *directory);

/* ---- sockets of the scenario ---- */

/* Returns a non-blocking descriptor, or -1 if the connection is not established in time. */
int tcp_connect(const struct host *to, uint16_t port, uint64_t timeout_ns);
/* Calls the function whenever the peer sends, before the bytes travel. NULL ends that. */
void tcp_watch(int fd, void (*on_send)(void *arg), void *arg);
/* Waits for one of poll()'s events. Returns false at the deadline. */
bool fd_await(int fd, short events, uint64_t deadline_ns);
ssize_t os_read(int fd, void *to, size_t len);
ssize_t os_write(int fd, const void *from, size_t len);
int os_close(int fd);

/* ---- provided by the scenario ---- */

/* These two are optional, run on a process's thread, and must not wait. The first follows each
 * rename and removal. The second receives each bus message that is not encrypted. */
extern void (*on_name_change)(const struct host *host);
extern void (*on_bus_message)(const struct host *from, const struct host *to,
                              const uint8_t *message, size_t len);
/* Receives each line that a process prints. */
void on_output(const char *name, const char *line);
/* Ends the run. `kind` is the same for all failures of one check. */
[[noreturn]] void fail(const char *kind, const char *format, ...)
    __attribute__((format(printf, 2, 3)));

/* A hash of every context switch and of all bytes that were sent, written or printed. */
extern uint64_t trace_hash;
