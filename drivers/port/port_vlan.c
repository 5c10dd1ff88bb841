#include "port_vlan.h"
#include <string.h>
#include <rte_byteorder.h>
#include <rte_ether.h>
#include <rte_mbuf.h>
#include "check.h"

#define TAG_BYTES ((uint16_t)sizeof(struct rte_vlan_hdr))
#define MACS_BYTES ((size_t)(2 * RTE_ETHER_ADDR_LEN))
#define ID_MASK 0x0fff
#define ID_RESERVED 0x0fff /* reserved by IEEE 802.1Q */
#define RX_FLAGS ((uint64_t)(RTE_MBUF_F_RX_VLAN | RTE_MBUF_F_RX_VLAN_STRIPPED))

/* An 802.1Q tag, which is inserted at the position of the EtherType. */
struct tag {
    rte_be16_t type, control;
};

static void tag_insert(uint16_t control, struct rte_mbuf *frame)
{
    const struct tag tag = {rte_cpu_to_be_16(RTE_ETHER_TYPE_VLAN), rte_cpu_to_be_16(control)};
    char *old = rte_pktmbuf_mtod(frame, char *);
    char *new = rte_pktmbuf_prepend(frame, TAG_BYTES);
    CHECK(new != NULL);
    memmove(new, old, MACS_BYTES);
    memcpy(new + MACS_BYTES, &tag, sizeof(tag));
    if (frame->l2_len != 0)
        frame->l2_len += TAG_BYTES;
}

static void tag_remove(struct rte_mbuf *frame)
{
    char *old = rte_pktmbuf_mtod(frame, char *);
    memmove(old + TAG_BYTES, old, MACS_BYTES);
    CHECK(rte_pktmbuf_adj(frame, TAG_BYTES) != NULL);
}

static uint16_t control_of(const struct port_vlan *vlan, const struct rte_mbuf *frame)
{
    return vlan->trunk ? frame->vlan_tci : vlan->id;
}

void port_vlan_insert(const struct port_vlan *vlan, struct rte_mbuf **frames, uint16_t n)
{
    for (uint16_t i = 0; i < n; i++) {
        uint16_t control = control_of(vlan, frames[i]);
        if ((control & ID_MASK) == 0)
            continue;
        if (vlan->inserts) {
            frames[i]->vlan_tci = control;
            frames[i]->ol_flags |= RTE_MBUF_F_TX_VLAN;
        } else {
            tag_insert(control, frames[i]);
        }
    }
}

void port_vlan_undo_insert(const struct port_vlan *vlan, struct rte_mbuf **frames, uint16_t n)
{
    for (uint16_t i = 0; i < n; i++) {
        if ((control_of(vlan, frames[i]) & ID_MASK) == 0)
            continue;
        if (vlan->inserts) {
            frames[i]->ol_flags &= ~(uint64_t)RTE_MBUF_F_TX_VLAN;
        } else {
            tag_remove(frames[i]);
            if (frames[i]->l2_len != 0)
                frames[i]->l2_len -= TAG_BYTES;
        }
    }
}

/* Returns the VLAN ID of the tag that the frame still contains, or -1 if it has none. */
static int tag_id(const struct rte_mbuf *frame)
{
    struct tag tag;
    if (frame->data_len < MACS_BYTES + sizeof(tag) + sizeof(rte_be16_t))
        return -1;
    memcpy(&tag, rte_pktmbuf_mtod(frame, const char *) + MACS_BYTES, sizeof(tag));
    if (tag.type != rte_cpu_to_be_16(RTE_ETHER_TYPE_VLAN))
        return -1;
    return rte_be_to_cpu_16(tag.control) & ID_MASK;
}

void port_vlan_strip(const struct port_vlan *vlan, struct rte_mbuf **frames, uint16_t n)
{
    for (uint16_t i = 0; i < n; i++) {
        struct rte_mbuf *frame = frames[i];
        /* Some drivers (net_af_packet) set RTE_MBUF_F_RX_VLAN for a tag that they did not strip. */
        bool taken = (frame->ol_flags & RTE_MBUF_F_RX_VLAN_STRIPPED) != 0;
        int id = taken ? frame->vlan_tci & ID_MASK : tag_id(frame);
        bool ours = vlan->trunk || id == vlan->id;
        if (ours && !taken && id >= 0)
            tag_remove(frame);
        if (ours) {
            frame->vlan_tci = id < 0 ? 0 : (uint16_t)id;
            frame->ol_flags &= ~RX_FLAGS;
        } else {
            frame->ol_flags |= RX_FLAGS;
            frame->vlan_tci = ID_RESERVED;
        }
    }
}
