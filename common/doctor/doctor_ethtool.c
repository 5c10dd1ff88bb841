#include "doctor_files.h"
#include <linux/ethtool.h>
#include <linux/sockios.h>
#include <net/if.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/socket.h>
#include <unistd.h>
#include "check.h"

#define MODE(name) ETHTOOL_LINK_MODE_##name##_Full_BIT

/* Ranges of consecutive link mode bits, with their speed. */
static const struct {
    uint8_t first, last;
    unsigned speed_mb;
} modes[] = {
    {MODE(100baseT), MODE(100baseT), 100},
    {MODE(1000baseT), MODE(1000baseT), 1000},
    {MODE(10000baseT), MODE(10000baseT), 10000},
    {MODE(2500baseX), MODE(2500baseX), 2500},
    {MODE(1000baseKX), MODE(1000baseKX), 1000},
    {MODE(10000baseKX4), MODE(10000baseKR), 10000},
    {MODE(20000baseMLD2), MODE(20000baseKR2), 20000},
    {MODE(40000baseKR4), MODE(40000baseLR4), 40000},
    {MODE(56000baseKR4), MODE(56000baseLR4), 56000},
    {MODE(25000baseCR), MODE(25000baseSR), 25000},
    {MODE(50000baseCR2), MODE(50000baseKR2), 50000},
    {MODE(100000baseKR4), MODE(100000baseLR4_ER4), 100000},
    {MODE(50000baseSR2), MODE(50000baseSR2), 50000},
    {MODE(1000baseX), MODE(1000baseX), 1000},
    {MODE(10000baseCR), MODE(10000baseER), 10000},
    {MODE(2500baseT), MODE(2500baseT), 2500},
    {MODE(5000baseT), MODE(5000baseT), 5000},
    {MODE(50000baseKR), MODE(50000baseDR), 50000},
    {MODE(100000baseKR2), MODE(100000baseDR2), 100000},
    {MODE(200000baseKR4), MODE(200000baseCR4), 200000},
    {MODE(400000baseKR8), MODE(400000baseCR8), 400000},
    {MODE(100000baseKR), MODE(100000baseDR), 100000},
    {MODE(200000baseKR2), MODE(200000baseCR2), 200000},
    {MODE(400000baseKR4), MODE(400000baseCR4), 400000},
};

#define WORDS 16 /* of 32 modes each */

/* The header is followed by three bitmaps: supported, advertised and link partner modes. */
union settings {
    struct ethtool_link_settings head;
    uint32_t words[sizeof(struct ethtool_link_settings) / 4 + 3 * WORDS];
};

static bool ethtool_ioctl(int fd, struct ifreq *request, void *data)
{
    request->ifr_data = data;
    return ioctl(fd, SIOCETHTOOL, request) == 0;
}

/* Returns the fastest supported mode in Mb/s, or 0. The first ioctl returns the bitmap size in
 * words, negated. */
static unsigned query_speed_max(int fd, struct ifreq *request)
{
    union settings s = {.words = {ETHTOOL_GLINKSETTINGS}}; /* zeroes the other words */
    unsigned best = 0;
    if (!ethtool_ioctl(fd, request, &s) || s.head.link_mode_masks_nwords >= 0 ||
        s.head.link_mode_masks_nwords < -WORDS)
        return 0;
    s.head = (struct ethtool_link_settings){.cmd = ETHTOOL_GLINKSETTINGS,
                                            .link_mode_masks_nwords =
                                                (int8_t)-s.head.link_mode_masks_nwords};
    if (!ethtool_ioctl(fd, request, &s))
        return 0;
    for (size_t i = 0; i < count_of(modes); i++)
        for (unsigned bit = modes[i].first; bit <= modes[i].last; bit++)
            if (s.head.link_mode_masks[bit / 32] >> bit % 32 & 1 && modes[i].speed_mb > best)
                best = modes[i].speed_mb;
    return best;
}

void doctor_query_link(const char *interface, struct doctor_link *out)
{
    struct ifreq request = {0};
    struct ethtool_ringparam rings = {.cmd = ETHTOOL_GRINGPARAM};
    struct ethtool_channels channels = {.cmd = ETHTOOL_GCHANNELS};
    memset(out, 0, sizeof(*out));
    int fd = socket(AF_INET, SOCK_DGRAM | SOCK_CLOEXEC, 0);
    if (fd < 0)
        return;
    snprintf(request.ifr_name, sizeof(request.ifr_name), "%s", interface);
    if (ethtool_ioctl(fd, &request, &rings)) {
        out->rx_ring = rings.rx_pending;
        out->rx_ring_max = rings.rx_max_pending;
    }
    if (ethtool_ioctl(fd, &request, &channels))
        out->rx_queues = channels.combined_count + channels.rx_count;
    out->speed_max_mb = query_speed_max(fd, &request);
    close(fd);
}
