/* Mailboxes (common/mail/mailbox.c): publication, order and the sleep handshake. Also the other
 * queue with several producers, the ring of log lines (common/log/log_ring.c). */
#include "mailbox.h"
#include <stdlib.h>
#include "check.h"
#include "log_ring.h"
#include "model.h"

struct letter {
    struct mail mail;
    unsigned sender, number;
};

static struct mailbox box;
static unsigned received[2]; /* by sender */
static _Atomic(bool) work;   /* left elsewhere, like a packet in a ring */
static bool asleep;

/* Without an eventfd, a sender that wakes the receiver only clears box.sleeping. */
static void setup(void)
{
    CHECK(mailbox_init(&box));
    mailbox_fini(&box);
}

static void letter_run(struct mail *mail, void *receiver)
{
    struct letter *letter = container_from(mail, struct letter, mail);
    CHECK(letter->number == received[letter->sender]++);
    free(letter);
}

static struct mail *letter_new(unsigned sender, unsigned number)
{
    struct letter *letter = malloc(sizeof(*letter));
    CHECK(letter);
    *letter = (struct letter){.mail.run = letter_run, .sender = sender, .number = number};
    return &letter->mail;
}

static void post(unsigned sender, unsigned number)
{
    mail_post(&box, letter_new(sender, number));
}

static void first_posts(void)
{
    post(0, 0);
}

static void first_posts_two(void)
{
    post(0, 0);
    post(0, 1);
}

static void second_posts(void)
{
    post(1, 0);
}

static void receive(void)
{
    (void)mailbox_run(&box, NULL, UINT32_MAX);
}

static void both_arrive(void)
{
    receive();
    CHECK(received[0] + received[1] == 2);
}

/* ---- sleeping ---- */

static void leave_work(void)
{
    atomic_store_explicit(&work, true, memory_order_relaxed);
    mailbox_wake(&box);
}

/* One idle iteration of the lcore's loop, as in idle_sleep(). */
static void receive_then_sleep(void)
{
    receive();
    asleep = mailbox_sleep_begin(&box) && !atomic_load_explicit(&work, memory_order_relaxed);
}

static void sleep_twice(void)
{
    if (mailbox_sleep_begin(&box))
        mailbox_sleep_end(&box); /* after a timeout */
    receive_then_sleep();
}

static void no_wakeup_is_lost(void)
{
    CHECK(!asleep || received[0] == 1 || !box.sleeping);
}

static void second_posts_lazily(void)
{
    mail_post_lazy(&box, letter_new(1, 0));
}

/* The lazy mail, even if it is half linked, neither hides the other one nor is lost. */
static void lazy_mail_follows(void)
{
    no_wakeup_is_lost();
    both_arrive();
}

/* ---- the ring of log lines ---- */

static struct log_ring ring;

static void push_line(void)
{
    struct log_cell *cell = log_ring_push_begin(&ring);
    if (!cell)
        return;
    cell->entry.text[0] = 'x';
    log_ring_push_end(cell);
}

static void pop_line(void)
{
    const struct log_entry *entry = log_ring_first(&ring);
    if (!entry)
        return;
    CHECK(entry->text[0] == 'x');
    log_ring_pop(&ring);
}

static void setup_empty_ring(void)
{
    log_ring_init(&ring);
}

static void setup_full_ring(void)
{
    log_ring_init(&ring);
    for (unsigned i = 0; i < LOG_RING_LINES; i++)
        push_line();
}

const struct model_scenario mailbox_scenarios[] = {
    {"one_sender", setup, .threads = {first_posts_two, receive}, .finish = both_arrive,
     .mutants = {"mailbox_link store", "mailbox_take load next"}},
    {"two_senders", setup, .threads = {first_posts, second_posts, receive}, .finish = both_arrive,
     .mutants = {"mailbox_link rmw"}},
    {"post_to_sleeper", setup, .threads = {first_posts, sleep_twice}, .finish = no_wakeup_is_lost,
     .mutants = {"mailbox_link rmw", "mail_post load", "mailbox_sleep_begin fence"}},
    {"post_lazily", setup, .threads = {first_posts, second_posts_lazily, receive_then_sleep},
     .finish = lazy_mail_follows, .mutants = {"mail_post load", "mailbox_sleep_begin fence"}},
    {"wake_sleeper", setup, .threads = {leave_work, sleep_twice}, .finish = no_wakeup_is_lost,
     .mutants = {"mailbox_wake fence", "mailbox_sleep_begin fence"}},
    {"log_line", setup_empty_ring, .threads = {push_line, push_line, pop_line},
     .spin_function = "log_ring_push_begin", .spin_max = 6,
     .mutants = {"log_ring_push_end store", "log_ring_first load"}},
    {"log_cell_reuse", setup_full_ring, .threads = {pop_line, push_line},
     .mutants = {"log_ring_pop store", "log_ring_push_begin load"}},
    {NULL},
};
