#include "port_claim.h"
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>
#include "host_lock.h"
#include "port_device.h"

#define NAME_SIZE (PORT_SPEC_TARGET_SIZE + 64)
#define FIRST_BYTE (UINT64_C(1) << 61) /* the first bytes of the file stand for CPUs */

/* Two ports get the same name if they cannot be used independently. */
static void device_name(const struct port_spec *device, char name[NAME_SIZE])
{
    const struct port_kind_info *kind = port_kind_get(device->kind);
    struct stat network = {0};
    char driver[32];
    port_device_driver(device, driver, sizeof(driver));
    if (strcmp(driver, "vfio-pci") == 0 && port_device_group(device, name))
        return;
    if (kind->netdev || device->kind == PORT_KIND_TAP) {
        (void)stat("/proc/self/ns/net", &network);
        snprintf(name, NAME_SIZE, "%s in %ju", device->target, (uintmax_t)network.st_ino);
    } else {
        snprintf(name, NAME_SIZE, "%s:%s,%d,%u", kind->word, device->target, device->server,
                 device->id);
    }
}

/* The byte's offset is the FNV-1a hash of the name. Other versions must compute the same. */
static struct flock member_lock(const struct port_spec *spec, int index,
                                enum port_claimant claimant, short type)
{
    const struct port_spec member = port_spec_member(spec, index);
    char name[NAME_SIZE];
    uint64_t hash = UINT64_C(0xcbf29ce484222325);
    device_name(&member, name);
    for (const char *c = name; *c != '\0'; c++)
        hash = (hash ^ (uint8_t)*c) * UINT64_C(0x100000001b3);
    return (struct flock){.l_type = type,
                          .l_whence = SEEK_SET,
                          .l_start = (off_t)(FIRST_BYTE | hash >> 4 << 1 | claimant),
                          .l_len = 1};
}

int port_claim_take(const struct port_spec *spec, enum port_claimant claimant)
{
    int fd = host_lock_open();
    for (int i = 0; fd >= 0 && i < port_spec_member_count(spec); i++) {
        struct flock lock = member_lock(spec, i, claimant, F_RDLCK);
        if (fcntl(fd, F_OFD_SETLK, &lock) != 0) {
            close(fd);
            return -1;
        }
    }
    return fd;
}

bool port_claim_exists(const struct port_spec *spec, enum port_claimant claimant, int own_fd)
{
    int fd = own_fd >= 0 ? own_fd : host_lock_open();
    bool exists = false;
    for (int i = 0; fd >= 0 && i < port_spec_member_count(spec); i++) {
        struct flock lock = member_lock(spec, i, claimant, F_WRLCK);
        exists |= fcntl(fd, F_OFD_GETLK, &lock) == 0 && lock.l_type != F_UNLCK;
    }
    if (fd != own_fd && fd >= 0)
        close(fd);
    return exists;
}
