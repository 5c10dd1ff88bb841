/* From facts to findings: what keeps a node from starting on a machine, or from line rate, and the
 * command that helps. Pure: no file, no clock, nothing but the arguments. */
#pragma once
#include <stdbool.h>
#include <stddef.h>
#include "doctor_device.h"
#include "doctor_machine.h"
#include "doctor_socket.h"

enum doctor_topic {
    DOCTOR_CONFIGURATION,
    DOCTOR_NIC, /* is there one, and a driver of DPDK for it */
    DOCTOR_DRIVER,
    DOCTOR_IOMMU,
    DOCTOR_FIRMWARE,
    DOCTOR_LINK,
    DOCTOR_PCIE,
    DOCTOR_RINGS,
    DOCTOR_QUEUES,
    DOCTOR_HUGEPAGES,
    DOCTOR_CPUS,
    DOCTOR_GOVERNOR,
    DOCTOR_NUMA,
    DOCTOR_STEAL,
    DOCTOR_KERNEL,
    DOCTOR_LOCK,
    DOCTOR_SOCKET,
    DOCTOR_TOPICS
};

const char *doctor_topic_name(enum doctor_topic topic);

struct doctor_finding {
    enum doctor_topic topic;
    bool fatal;   /* the node does not start so; otherwise it is slower than it could be */
    bool of_user; /* it is this user who lacks it; root, or the service's user, may not */
    char what[640];
    char remedy[1536]; /* to type as root, or a line of the configuration */
};

#define DOCTOR_FINDINGS_MAX 64

struct doctor_findings {
    unsigned seen; /* a bit for each topic that there were facts for */
    int count;
    struct doctor_finding all[DOCTOR_FINDINGS_MAX + 1]; /* the last one catches what is too many */
};

/* What a configuration asks of the machine. */
enum doctor_port {
    DOCTOR_PORT_UNSPECIFIED, /* no configuration: any card will do */
    DOCTOR_PORT_DEVICE,      /* a device for the node alone */
    DOCTOR_PORT_INTERFACE,   /* an interface of the kernel */
    DOCTOR_PORT_SOFTWARE     /* nothing of the machine's */
};

struct doctor_needs {
    enum doctor_port port;
    bool any_user; /* may run the node, not just the one that asks: what he lacks is no stop */
    const char *refused; /* why the node would not take its configuration here; NULL or "": it would
                          */
    bool af_xdp;
    struct doctor_cpus lcores; /* where they would run */
    int lcore_count;
    bool hugepages;                      /* unless it does without by its own will */
    bool hugepages_must;                 /* the node's start refuses to do without */
    bool hugetlbfs;                      /* a file system with them, too */
    size_t node_pages[DOCTOR_NODES_MAX]; /* of doctor_machine.page_bytes */
    size_t lock_bytes;                   /* memory that the port locks */
    struct doctor_socket socket;
};

/* What DPDK lacks to open the device, but for hugepages. */
void doctor_check_device(const struct doctor_device *device, const struct doctor_machine *machine,
                         struct doctor_findings *findings);
/* Without an IOMMU, DPDK tells the device physical addresses, and only those of hugepages stay. */
bool doctor_wants_hugepages(const struct doctor_device *device,
                            const struct doctor_machine *machine);
/* The same for a node that has small pages, bytes in all, and cannot open such a device. */
void doctor_check_small_pages(const struct doctor_device *device,
                              const struct doctor_machine *machine, size_t bytes,
                              struct doctor_findings *findings);
/* What makes an open device slow. */
void doctor_check_speed(const struct doctor_device *device, const struct doctor_needs *needs,
                        struct doctor_findings *findings);
/* Processors, memory, kernel. device: the node's, or NULL. */
void doctor_check_machine(const struct doctor_machine *machine, const struct doctor_device *device,
                          const struct doctor_needs *needs, struct doctor_findings *findings);
/* Everything. device: the one that the configuration names, or NULL. Without a configuration, the
 * first that the node could have is looked at. Returns the one that was, or NULL. */
const struct doctor_device *doctor_check(const struct doctor_machine *machine,
                                         const struct doctor_devices *devices,
                                         const struct doctor_device *device,
                                         const struct doctor_needs *needs,
                                         struct doctor_findings *findings);

/* Around arguments for the kernel: a command that has them from the next boot on. */
#define DOCTOR_GRUB "mkdir -p /etc/default/grub.d; echo 'GRUB_CMDLINE_LINUX=\"$GRUB_CMDLINE_LINUX "
#define DOCTOR_GRUB_END(file) "\"' > /etc/default/grub.d/" file ".cfg; update-grub; reboot"

/* For the parts of the judgement: a finding to fill in. */
struct doctor_finding *doctor_add_finding(struct doctor_findings *findings, enum doctor_topic topic,
                                          bool stops);
/* There are facts about it. */
void doctor_mark_checked(struct doctor_findings *findings, enum doctor_topic topic);
bool doctor_has_fatal(const struct doctor_findings *findings);
