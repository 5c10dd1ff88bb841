/* Linked into the node's shared object, for program.c. */
#include <stdio.h>

extern char __start_thread_locals[], __stop_thread_locals[];
char *const image_thread_locals[2] = {__start_thread_locals, __stop_thread_locals};

/* Each process has its own streams. */
FILE *stdin, *stdout, *stderr;
