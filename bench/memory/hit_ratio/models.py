"""Reference simulations. Each returns the hit ratio of a cache that holds a fixed number of objects."""
from collections import OrderedDict, deque


def lru(trace: list[int], objects: int) -> float:
    cache: OrderedDict[int, None] = OrderedDict()
    hits = 0
    for key in trace:
        if key in cache:
            hits += 1
            cache.move_to_end(key)
            continue
        if len(cache) >= objects:
            cache.popitem(last=False)
        cache[key] = None
    return hits / len(trace)


def s3fifo(trace: list[int], objects: int) -> float:
    """A small queue of a tenth, a ghost queue as long as the main one, and promotion after one hit."""
    frequency: dict[int, int] = {}
    small: deque[int] = deque()
    main: deque[int] = deque()
    ghost: OrderedDict[int, None] = OrderedDict()
    small_target = max(1, objects // 10)
    hits = 0

    def evict_step() -> None:
        from_small = len(small) >= small_target or not main
        key = (small if from_small else main).popleft()
        if frequency[key] > 0:
            frequency[key] = 0 if from_small else frequency[key] - 1
            main.append(key)
            return
        del frequency[key]
        if from_small:
            ghost[key] = None
            if len(ghost) > objects - small_target:
                ghost.popitem(last=False)

    for key in trace:
        if key in frequency:
            hits += 1
            frequency[key] = min(3, frequency[key] + 1)
            continue
        queue = main if key in ghost else small
        ghost.pop(key, None)
        while len(frequency) >= objects:
            evict_step()
        frequency[key] = 0
        queue.append(key)
    return hits / len(trace)
