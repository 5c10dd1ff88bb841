#include "replica_mail.h"
#include <stdlib.h>

struct replica_seat *replica_seat_new(void)
{
    struct replica_seat *seat = calloc(1, sizeof(*seat));
    if (!seat)
        return NULL;
    seat->ask.seat = seat->taken.seat = seat->gone.seat = seat->answer.seat = seat;
    seat->complete.seat = seat->cut.seat = seat->released.seat = seat;
    return seat;
}

void replica_seat_free(struct replica_seat *seat)
{
    if (seat->log.block)
        chain_reader_close(&seat->log);
    if (seat->payload.block)
        chain_reader_close(&seat->payload);
    if (seat->later_log.block)
        chain_reader_close(&seat->later_log);
    free(seat);
}

static void run_on_lcore(struct mail *mail, void *worker)
{
    struct seat_mail *seat_mail = (struct seat_mail *)mail;
    seat_mail->seat->lcore_run(seat_mail->seat, seat_mail, worker);
}

static void run_on_control(struct mail *mail, void *control)
{
    struct seat_mail *seat_mail = (struct seat_mail *)mail;
    seat_mail->seat->control_run(seat_mail->seat, seat_mail, control);
}

void seat_mail_post_lcore(struct seat_mail *mail)
{
    mail->mail.run = run_on_lcore;
    mail_post(mail->seat->lcore, &mail->mail);
}

void seat_mail_post_control(struct seat_mail *mail)
{
    mail->mail.run = run_on_control;
    mail_post(mail->seat->control, &mail->mail);
}
