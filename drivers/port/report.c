#include <stdio.h>
#include "doctor_cpus.h"
#include "port_open.h"

static void report_port(const struct port_info *info, const struct port_queue *queue, FILE *out)
{
    const uint8_t *m = info->mac;
    fprintf(out, "port %s: driver %s, MAC %02x:%02x:%02x:%02x:%02x:%02x, MTU %u, link %s\n",
            info->name, info->driver, m[0], m[1], m[2], m[3], m[4], m[5], info->mtu,
            queue->link_up ? "up" : "down");
    fprintf(out, "queues: %u RX, %u TX; flow steering: %s\n", info->queue_count, info->queue_count,
            info->queue_count == 1         ? "none (single queue)"
            : info->caps & PORT_RX_STEERED ? "RSS"
                                           : "software");
    if (queue->wake_fd >= 0)
        fprintf(out, "wake-up: RX notification from the port\n");
    else
        fprintf(out, "wake-up: no RX notification; an idle lcore polls every %u us\n",
                queue->idle_max_us);
}

static void report_offloads(uint32_t caps, FILE *out)
{
    fprintf(out,
            "offloads: checksums in %s, segmentation %s, multi-segment TX %s, scattered RX %s, RSS "
            "hash in %s\n",
            caps & PORT_TX_CHECKSUM ? "the port" : "software",
            caps & PORT_TX_TSO   ? "by TSO"
            : caps & PORT_TX_GSO ? "by GSO"
                                 : "by TCP",
            caps & PORT_TX_MULTI_SEG ? "on" : "off", caps & PORT_RX_SCATTER ? "on" : "off",
            caps & PORT_RX_HASH ? "the port" : "software");
}

static void report_memory(const struct eal *eal, FILE *out)
{
    if (eal->hugepages)
        fprintf(out, "memory: hugepages of %zu kB, ", eal->hugepage_size_bytes >> 10);
    else
        fprintf(out, "memory: no hugepages, ");
    fprintf(out, "%zu MB; %u buffers of %u bytes per lcore\n", eal->memory_bytes >> 20,
            eal->packet_buffers, eal->data_room_bytes);
}

static void report_helpers(const struct eal *eal, FILE *out)
{
    struct doctor_cpus spare = {0};
    char list[DOCTOR_CPUS_TEXT];
    for (unsigned cpu = 0; cpu < DOCTOR_CPUS_MAX; cpu++)
        if (CPU_ISSET(cpu, &eal->spare_cpus))
            doctor_cpus_add(&spare, cpu);
    bool shared = false;
    for (int i = 0; i < eal->lcore_count; i++)
        shared |= doctor_cpus_have(&spare, (unsigned)eal->lcore[i].cpu);
    fprintf(out, "other threads: on CPUs %s%s\n", doctor_cpus_write(&spare, list),
            shared ? ", shared with the lcores" : "");
}

void report_write(struct port *port, const struct eal *eal, FILE *out)
{
    const struct port_info *info = port_info_get(port);
    report_port(info, port_queue_get(port, 0), out);
    report_offloads(info->caps, out);
    const struct port_bursts bursts = port_bursts_get(port);
    fprintf(out, "burst functions: RX %s, TX %s\n", bursts.rx, bursts.tx);
    report_memory(eal, out);
    if (info->numa_node >= 0)
        fprintf(out, "NUMA: the port is on NUMA node %d\n", info->numa_node);
    else
        fprintf(out, "NUMA: the port's NUMA node is unknown\n");
    fprintf(out, "lcores: %d in total;", eal->lcore_count);
    for (int i = 0; i < eal->lcore_count; i++)
        fprintf(out, " lcore %d on CPU %d (NUMA node %d)%s", i, eal->lcore[i].cpu,
                eal->lcore[i].numa_node, i + 1 < eal->lcore_count ? "," : "\n");
    report_helpers(eal, out);
}
