/* The node put together: EAL, port, keyspace, lcores. Control thread only; built once, in the order
 * of the fields, taken down in reverse. */
#pragma once
#include <pthread.h>
#include <stdbool.h>
#include "config.h"
#include "eal.h"
#include "flow.h"
#include "lcore.h"
#include "machine_addresses.h"
#include "machine_announce.h"
#include "machine_bond.h"
#include "machine_info.h"
#include "port_monitor.h"
#include "worker.h"

#define MACHINE_ERROR_SIZE 768

struct control;
struct shared_interface;

struct machine {
    struct node node;
    struct shared_interface *shared; /* NULL unless the port is a shared interface */
    uint64_t shared_attach_us;       /* machine_shared_tick() */
    struct eal eal;
    struct port *port;            /* NULL with `nic kernel`, as are capturer and monitor */
    pthread_t threads[LCORES_MAX]; /* of the lcores, with `nic kernel` */
    struct capturer *capturer;
    struct machine_autoconf *autoconf; /* NULL without DHCP and router advertisements */
    struct flow_steering steering;
    struct networks networks;
    struct keyspace *keyspace;
    struct bus_path *bus_paths[LCORES_MAX]; /* set before it is built; NULL: no cluster */
    bool begins_as_replica; /* of the cluster's file; set before the machine is built */
    uint16_t bus_port;
    struct lcore *lcores[LCORES_MAX];
    unsigned lcore_count;
    bool helpers_can_prefault;      /* their CPUs suit it (prefault.h) */
    bool heart_stopped[LCORES_MAX]; /* told already */
    struct machine_sample sample;
    struct machine_announce announce;
    struct machine_addresses addresses;
    struct port_monitor *monitor;
    struct tcp_orphan *left; /* of the node that was here before (orphan_file.h) */
};

/* What the configuration says of port and addresses, before anything is built or opened; false: err
 * says what is wrong. */
bool machine_check(const struct config *config, char err[MACHINE_ERROR_SIZE]);
/* Of one that passed the check: tells what is possible, but is perhaps not what was meant. */
void machine_warn(const struct config *config, void (*tell)(void *arg, const char *warning),
                  void *arg);
/* Drops the capabilities that the port does not need, and forks the guard (reset_guard.h). Call it
 * before any other thread starts. It also opens a shared interface, and returns false, with the
 * cause in err, if that fails. */
bool machine_guard(struct machine *m, const struct config *config, char err[MACHINE_ERROR_SIZE]);
/* Builds everything from the published configuration; false: err says what is missing and what to
 * do. */
bool machine_build(struct machine *m, struct mailbox *control, char err[MACHINE_ERROR_SIZE]);
/* Sends the lcores into their loops. */
void machine_launch(struct machine *m);
/* Asks the lcores to stop, waits for them, and reads the mail that they have not read, and what
 * control gets by it. Behind control_run(). */
void machine_halt(struct machine *m, struct control *control);
void machine_destroy(struct machine *m);
/* Control thread, ten times a second: counters for INFO, lcores whose heart has stopped
 * (logged). The call is a quiescent state (common/memory/qsbr.h). */
void machine_watch(struct machine *m, uint64_t now_us);
