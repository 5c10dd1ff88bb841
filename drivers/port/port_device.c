#include "port_device.h"
#include <limits.h>
#include <linux/ethtool.h>
#include <linux/sockios.h>
#include <net/if.h>
#include <stdio.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/socket.h>
#include <unistd.h>

static bool sysfs_path(const struct port_spec *spec, char path[PATH_MAX])
{
    if (spec->kind == PORT_KIND_PCI || spec->kind == PORT_KIND_VMBUS)
        snprintf(path, PATH_MAX, "/sys/bus/%s/devices/%s", port_kind_get(spec->kind)->word,
                 spec->target);
    else if (port_kind_get(spec->kind)->netdev)
        snprintf(path, PATH_MAX, "/sys/class/net/%s/device", spec->target);
    else
        return false;
    return true;
}

int port_device_node(const struct port_spec *spec)
{
    char path[PATH_MAX];
    int node = -1;
    if (!sysfs_path(spec, path))
        return -1;
    strcat(path, "/numa_node");
    FILE *file = fopen(path, "r");
    if (file == NULL)
        return -1;
    if (fscanf(file, "%d", &node) != 1)
        node = -1;
    fclose(file);
    return node;
}

/* Stores the last component of the target of a link in the device's directory, or "". */
static void link_name(const struct port_spec *spec, const char *link, char *name, size_t size)
{
    char path[PATH_MAX], target[PATH_MAX];
    name[0] = '\0';
    if (!sysfs_path(spec, path))
        return;
    strcat(path, link);
    ssize_t len = readlink(path, target, sizeof(target) - 1);
    target[len > 0 ? len : 0] = '\0';
    const char *slash = strrchr(target, '/');
    if (slash != NULL)
        snprintf(name, size, "%s", slash + 1);
}

void port_device_driver(const struct port_spec *spec, char *name, size_t size)
{
    link_name(spec, "/driver", name, size);
}

bool port_device_group(const struct port_spec *spec, char group[PORT_DEVICE_GROUP_SIZE])
{
    char number[32];
    link_name(spec, "/iommu_group", number, sizeof(number));
    snprintf(group, PORT_DEVICE_GROUP_SIZE, "/dev/vfio/%s", number);
    return number[0] != '\0';
}

bool port_device_wakes(const struct port_spec *spec)
{
    char kernel_driver[32];
    if (spec->kind != PORT_KIND_PCI)
        return true;
    /* Other kernel drivers provide only one interrupt for all queues. */
    port_device_driver(spec, kernel_driver, sizeof(kernel_driver));
    return strcmp(kernel_driver, "vfio-pci") == 0 || strncmp(kernel_driver, "mlx", 3) == 0;
}

static bool ethtool_query(const char *interface, void *command)
{
    struct ifreq request = {.ifr_data = command};
    snprintf(request.ifr_name, sizeof(request.ifr_name), "%s", interface);
    int fd = socket(AF_INET, SOCK_DGRAM | SOCK_CLOEXEC, 0);
    bool answered = fd >= 0 && ioctl(fd, SIOCETHTOOL, &request) == 0;
    if (fd >= 0)
        close(fd);
    return answered;
}

bool port_device_delegates_xdp(const char *interface)
{
    struct ethtool_drvinfo info = {.cmd = ETHTOOL_GDRVINFO};
    return ethtool_query(interface, &info) &&
           (strcmp(info.driver, "bonding") == 0 || strcmp(info.driver, "hv_netvsc") == 0);
}

bool port_device_merges(const char *interface)
{
    struct ethtool_value gro = {.cmd = ETHTOOL_GGRO};
    return ethtool_query(interface, &gro) && gro.data != 0;
}

uint32_t port_device_speed_mbps(const char *interface)
{
    struct ethtool_cmd settings = {.cmd = ETHTOOL_GSET};
    if (!ethtool_query(interface, &settings))
        return 0;
    uint32_t speed = (uint32_t)settings.speed_hi << 16 | settings.speed;
    return speed == (uint32_t)SPEED_UNKNOWN || speed == UINT16_MAX ? 0 : speed;
}

struct port_device_queues port_device_queues(const char *interface)
{
    struct ethtool_channels has = {.cmd = ETHTOOL_GCHANNELS};
    if (!ethtool_query(interface, &has))
        has.combined_count = has.rx_count = 0;
    int shared = (int)has.combined_count, receive = shared + (int)has.rx_count;
    return (struct port_device_queues){shared > 0 ? shared : 1, receive > 0 ? receive : 1};
}
