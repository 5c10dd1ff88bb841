/* Mail between threads: lcores, the control thread, helpers. A mail is a small struct that says
 * what to run on the receiver; the answer is usually the same mail, posted back.
 *
 * An intrusive multi-producer, single-consumer queue (after Vyukov): posting is one atomic exchange
 * and never waits or fails. It has no capacity of its own: every mail belongs to something bounded
 * (a parked session has one; a published message is charged to its target's output limit), so that
 * nothing is dropped and nobody waits. Order: first-in first-out per sender.
 *
 * Memory ordering: post publishes mail->next of the previous tail with release; take reads it with
 * acquire, so all of the sender's writes before mail_post() are visible to run(). Sleeping uses
 * Dekker's pattern. The receiver sets sleeping, executes a full fence and reads tail. The sender
 * exchanges tail and reads sleeping, both seq_cst. So the sender sees the sleeper or the receiver
 * sees the mail. mailbox_wake() executes a full fence before it reads sleeping, which gives the
 * same guarantee for any other atomic variable. */
#pragma once
#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>

struct mail {
    _Atomic(struct mail *) next;
    /* Runs on the receiving thread; owns the mail from then on (frees it or posts it on). An
     * earlier mail of the same sender may set it. */
    void (*run)(struct mail *mail, void *receiver);
};

struct mailbox {
    _Alignas(64) _Atomic(struct mail *) tail; /* w: senders */
    _Alignas(64) struct mail *head;           /* w: receiver */
    struct mail stub;
    /* w: receiver. Sleeps that a sender has ended or may end, and whose write to event_fd has not
     * been read. That write can arrive after the sleep. */
    uint64_t rings_unread;
    _Alignas(64) _Atomic(uint32_t) sleeping; /* w: receiver, r: senders */
    int event_fd;                            /* readable when woken; -1 until mailbox_init() */
};

/* Creates the eventfd; false (errno set) when that fails. */
bool mailbox_init(struct mailbox *box);
void mailbox_fini(struct mailbox *box);

/* Any thread. Wakes the receiver when it sleeps. */
void mail_post(struct mailbox *box, struct mail *mail);
/* Any thread. As mail_post(), in the same queue and with the same release, but a sleeping receiver
 * runs the mail only when its timer or a later mail wakes it. */
void mail_post_lazy(struct mailbox *box, struct mail *mail);
/* Any thread: wakes the receiver if it sleeps, for what was left elsewhere (a ring, a flag) before
 * this call; the receiver looks there again between mailbox_sleep_begin() and its wait. */
void mailbox_wake(struct mailbox *box);

/* Receiver only: runs at most max mails with receiver as argument; how many ran. A mail whose
 * sender is between its two steps is left for the next call. */
uint32_t mailbox_run(struct mailbox *box, void *receiver, uint32_t max);

/* Receiver only: returns true if the next mail has arrived and has this function, so that the
 * running mail can leave work to it. May return false for a mail that has just arrived. */
bool mailbox_next_runs(const struct mailbox *box, void (*run)(struct mail *mail, void *receiver));

/* Receiver only, around a wait: true = nothing is queued, go to sleep on event_fd; false = look
 * again. After waking call mailbox_sleep_end(), which drains the eventfd. */
bool mailbox_sleep_begin(struct mailbox *box);
void mailbox_sleep_end(struct mailbox *box);
