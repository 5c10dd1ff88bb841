#include "eal_devices.h"
#include <dirent.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>
#include <rte_bus.h>
#include <rte_dev.h>
#include <rte_ethdev.h>
#include "port_spec.h"

#define PCI_VENDOR_NVIDIA 0x15b3
#define PCI_CLASS_ETHERNET 0x020000

/* Exported by DPDK, but not declared in an installed header. */
void rte_bus_unregister(struct rte_bus *bus);

static unsigned hex_read(const char *directory, const char *device, const char *name)
{
    char path[PATH_MAX];
    unsigned value = 0;
    snprintf(path, sizeof(path), "%s/%s/%s", directory, device, name);
    FILE *file = fopen(path, "r");
    if (file == NULL)
        return 0;
    if (fscanf(file, "%x", &value) != 1)
        value = 0;
    fclose(file);
    return value;
}

int eal_companions_find(const char *directory,
                        char address[EAL_COMPANIONS_MAX][EAL_PCI_ADDRESS_SIZE])
{
    int count = 0;
    DIR *dir = opendir(directory);
    for (struct dirent *entry; dir != NULL && (entry = readdir(dir)) != NULL;) {
        const char *name = entry->d_name;
        if (count < EAL_COMPANIONS_MAX && strlen(name) < EAL_PCI_ADDRESS_SIZE &&
            hex_read(directory, name, "vendor") == PCI_VENDOR_NVIDIA &&
            hex_read(directory, name, "class") == PCI_CLASS_ETHERNET)
            strcpy(address[count++], name);
    }
    if (dir != NULL)
        closedir(dir);
    return count;
}

int eal_devices_choose(const char *nic, char address[EAL_COMPANIONS_MAX][EAL_PCI_ADDRESS_SIZE])
{
    struct port_spec spec;
    char ignored[PORT_SPEC_ERROR_SIZE];
    if (port_spec_parse(nic, &spec, ignored) && spec.kind == PORT_KIND_VMBUS)
        return eal_companions_find("/sys/bus/pci/devices", address);
    /* Without an allow list for vmbus, which has no effect before DPDK 23.11, the bus opens every
     * device that it finds, including those of other processes. */
    struct rte_bus *vmbus = rte_bus_find_by_name("vmbus");
    if (vmbus != NULL)
        rte_bus_unregister(vmbus);
    return 0;
}

const char *eal_device_driver(const struct port_spec *spec)
{
    struct rte_eth_dev_info info;
    for (uint16_t id = 0; id < RTE_MAX_ETHPORTS; id++)
        if (rte_eth_dev_is_valid_port(id) && rte_eth_dev_info_get(id, &info) == 0 &&
            strcmp(rte_dev_name(info.device), spec->target) == 0)
            return info.driver_name;
    return "";
}
