/* The record of a run, its failure, and the situations that it has reached. */
#pragma once
#include "os.h"

#define SITUATIONS_MAX 64
#define COMMANDS_MAX 1024

/* In memory that the run shares with its parent. */
struct outcome {
    char failure[96]; /* the kind; "": none */
    char details[256];
    uint64_t trace_hash, simulated_ns, requests;
    uint64_t reached[SITUATIONS_MAX];
    uint64_t succeeded[COMMANDS_MAX]; /* by the index in data_commands() */
};
extern struct outcome *outcome;

enum verbosity { SILENT, FAILURE_ONLY, EVERYTHING };
extern enum verbosity verbosity;
/* If it is not NULL, a failure writes the nodes' files there. */
extern const char *export_directory;

/* Records a step of the scenario. A failure prints all of the last episode. */
void note(const char *format, ...) __attribute__((format(printf, 1, 2)));
/* Records a request or a reply. A failure prints the last that contain its subject. */
void note_traffic(const char *format, ...) __attribute__((format(printf, 1, 2)));
/* Records a line of a process. A failure prints the last few. */
void note_log(const char *format, ...) __attribute__((format(printf, 1, 2)));
/* Names the key that the next failure concerns. */
void failure_subject(const char *key);
void history_episode_begin(void);

/* Counts the situations whose pattern occurs in the text. Log lines are passed here too. */
void situation_note(const char *text);
/* Returns NULL after the last. */
const char *situation_name(unsigned index);
