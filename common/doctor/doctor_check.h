/* Turns facts about a host into findings: problems that prevent a node from starting or from
 * reaching line rate, each with a remedy. Pure: uses only its arguments, no files and no clock. */
#pragma once
#include <stddef.h>
#include "doctor_device.h"
#include "doctor_machine.h"
#include "doctor_socket.h"

enum doctor_topic {
    DOCTOR_CONFIGURATION,
    DOCTOR_NIC, /* a NIC exists, and DPDK has a driver for it */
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
    DOCTOR_XDP,
    DOCTOR_TOPICS
};

const char *doctor_topic_name(enum doctor_topic topic);

struct doctor_finding {
    enum doctor_topic topic;
    bool fatal;   /* prevents startup; otherwise it only reduces performance */
    bool of_user; /* specific to the current user; may not affect root or the service's user */
    char what[640];
    char remedy[1536]; /* a command to run as root, or a configuration change */
};

#define DOCTOR_FINDINGS_MAX 64

struct doctor_findings {
    unsigned seen; /* bitmap of the topics that were checked */
    int count;
    struct doctor_finding all[DOCTOR_FINDINGS_MAX + 1]; /* the last entry absorbs overflow */
};

/* The kind of port that the configuration selects. */
enum doctor_port {
    DOCTOR_PORT_UNSPECIFIED, /* no configuration: any NIC will do */
    DOCTOR_PORT_DEVICE,      /* a device dedicated to the node */
    DOCTOR_PORT_INTERFACE,   /* an existing kernel interface */
    DOCTOR_PORT_SOFTWARE     /* needs no device or interface of the host */
};

struct doctor_needs {
    enum doctor_port port;
    bool any_user; /* another user may run the node, so of_user findings are not fatal */
    /* Why the node would reject its configuration on this host; NULL or "" if it would not. */
    const char *refused;
    bool af_xdp;
    const struct doctor_device *second; /* the other member of a bond, or NULL */
    struct doctor_cpus lcores;          /* the CPUs that the lcores would run on */
    int lcore_count;
    bool hugepages;                      /* false with "hugepages no" */
    bool hugepages_must;                 /* startup would fail for lack of hugepages */
    bool hugetlbfs;                      /* a mounted hugetlbfs is required too */
    size_t node_pages[DOCTOR_NODES_MAX]; /* per NUMA node, in pages of doctor_machine.page_bytes */
    size_t lock_bytes;                   /* memory that the port locks */
    struct doctor_socket socket;
};

/* Adds findings for everything that DPDK needs to open the device, except hugepages. */
void doctor_check_device(const struct doctor_device *device, const struct doctor_machine *machine,
                         struct doctor_findings *findings);
/* Returns true if the device requires hugepages. Without an IOMMU, DPDK gives the device physical
 * addresses, and only those of hugepages are stable. */
bool doctor_wants_hugepages(const struct doctor_device *device,
                            const struct doctor_machine *machine);
/* Adds a fatal finding if the device requires hugepages but the node uses small pages. bytes is the
 * node's DPDK memory, or 0 if it has hugepages. */
void doctor_check_small_pages(const struct doctor_device *device,
                              const struct doctor_machine *machine, size_t bytes,
                              struct doctor_findings *findings);
/* Adds findings that reduce the throughput of a working device. */
void doctor_check_speed(const struct doctor_device *device, const struct doctor_needs *needs,
                        struct doctor_findings *findings);
/* Checks CPUs, memory and the kernel. device is the node's device, or NULL. */
void doctor_check_machine(const struct doctor_machine *machine, const struct doctor_device *device,
                          const struct doctor_needs *needs, struct doctor_findings *findings);
/* Runs all checks. device is the configured device, or NULL. Without a configuration, a device that
 * the node could use is selected. Returns the device that was checked, or NULL. */
const struct doctor_device *doctor_check(const struct doctor_machine *machine,
                                         const struct doctor_devices *devices,
                                         const struct doctor_device *device,
                                         const struct doctor_needs *needs,
                                         struct doctor_findings *findings);

/* Wrap kernel parameters in a command that applies them from the next boot. */
#define DOCTOR_GRUB "mkdir -p /etc/default/grub.d; echo 'GRUB_CMDLINE_LINUX=\"$GRUB_CMDLINE_LINUX "
#define DOCTOR_GRUB_END(file) "\"' > /etc/default/grub.d/" file ".cfg; update-grub"

/* For the check_*.c files: appends a finding, which the caller fills in. */
struct doctor_finding *doctor_add_finding(struct doctor_findings *findings, enum doctor_topic topic,
                                          bool fatal);
/* Records that there was enough data to check the topic. */
void doctor_mark_checked(struct doctor_findings *findings, enum doctor_topic topic);
bool doctor_has_fatal(const struct doctor_findings *findings);
