/* A model of members that go back to old copies of their disks, and so use terms twice (docs/decisions/0060).

   Two of three members are copied at any moment, and start from the copies at any later one. The third goes on, also as
   a leader. An entry is its term plus its leader's nonce, which no two leaderships of a term share.
   run.sh sets MEMBERS to 3, ENTRIES to 2 and the bound TERMS. */
#define BIT(p) (1 << (p))
#define HAS(set, p) (((set) & BIT(p)) != 0)
#define COUNT(set) (HAS(set, 0) + HAS(set, 1) + HAS(set, 2))
#define QUORUM(set) (2 * COUNT(set) > MEMBERS)

/* The values of MISTAKE. */
#define NONE 0
#define COMPARES_TERMS 1
#define COMPARES_COMMITTED 2
#define STOPS_AT_ONCE 3

#define FOLLOWER 0
#define CANDIDATE 1
#define LEADER 2
#define STOPPED 3

#define NONCE (8 * (isBack -> MEMBERS + A : A))
#define TERM(entry) ((entry) & 7)

typedef Member {
    byte term, role, size, commit, log[ENTRIES + 1];
    bool hasVoted;
    byte heard;                /* a candidate's votes */
    byte holders[ENTRIES + 1]  /* on a leader: the members that have acknowledged each uncommitted entry */
};
Member m[MEMBERS], copy[2];
hidden Member blank;
bool isCopied, isBack;

hidden byte k, p, bound, willing;
hidden byte logs_do_not_blend, committed_entries_stay, a_quorum_goes_on, stops_have_a_cause;
#define REQUIRE(property, condition) property = (!CHECKS_##property || (condition)); assert(property)

#define A (_pid / MEMBERS)
#define B (_pid % MEMBERS)
#define LAST(p) m[p].log[m[p].size]
#define A_LEADS_B (A != B && m[A].role == LEADER && m[B].role != STOPPED && \
    (m[A].term > m[B].term || m[A].term == m[B].term && m[B].role != LEADER))

/* The comparison of lineages, as in RaftCore+Fork.swift. The leader's term lasts beyond the end of its log. */
#define OF_LEADER(i) ((i) <= m[A].size -> m[A].log[i] : LAST(A))
#define DIFFER(x, y) (MISTAKE == COMPARES_TERMS -> TERM(x) != TERM(y) : (x) != (y))
#define TWICE(x, y) ((x) != 0 && TERM(x) == TERM(y) && DIFFER(x, y))
#define USED_TWICE(p, i) (TWICE(m[p].log[i], m[A].log[1]) || TWICE(m[p].log[i], m[A].log[2]))
#define DISPUTES(p) (m[p].commit > 0 && DIFFER(m[p].log[m[p].commit], OF_LEADER(m[p].commit)) || \
    MISTAKE != COMPARES_COMMITTED && (USED_TWICE(p, 1) || USED_TWICE(p, 2)))

inline stepDown(q) {
    m[q].role = FOLLOWER;
    m[q].heard = 0;
    for (k : 1 .. ENTRIES) { m[q].holders[k] = 0 };
    skip
}

inline followTerm() {
    m[B].hasVoted = (m[A].term > m[B].term -> false : m[B].hasVoted);
    m[B].term = m[A].term;
    stepDown(B)
}

inline campaign() {
    A == B && m[A].role != STOPPED && m[A].term < TERMS && m[A].size < ENTRIES;
    stepDown(A);
    m[A].term++;
    m[A].hasVoted = true;
    m[A].role = CANDIDATE;
    m[A].heard = BIT(A);
    printf("%d campaigns in term %d\n", A, m[A].term)
}

/* A real member also refuses the log of a leader that it has disputed. That only serves progress. */
inline vote() {
    m[A].role == CANDIDATE && m[B].role != STOPPED &&
        (m[A].term > m[B].term || m[A].term == m[B].term && !m[B].hasVoted) &&
        (TERM(LAST(A)) > TERM(LAST(B)) || TERM(LAST(A)) == TERM(LAST(B)) && m[A].size >= m[B].size);
    followTerm();
    m[B].hasVoted = true;
    m[A].heard = m[A].heard | BIT(B);
    printf("%d votes for %d\n", B, A)
}

inline append(entry) {
    m[A].log[m[A].size + 1] = entry;
    m[A].size++;
    printf("%d appends entry %d in term %d\n", A, m[A].size, m[A].term)
}

inline win() {
    A == B && m[A].role == CANDIDATE && QUORUM(m[A].heard);
    m[A].role = LEADER;
    m[A].heard = 0;
    append(m[A].term + NONCE)
}

/* Raft itself compares only terms. */
inline replicate(i) {
    A_LEADS_B && !DISPUTES(B) && i <= m[A].size && TERM(m[B].log[i - 1]) == TERM(m[A].log[i - 1]);
    printf("%d sends entry %d to %d\n", A, i, B);
    followTerm();
    if
    :: TERM(m[B].log[i]) != TERM(m[A].log[i]) ->
        REQUIRE(committed_entries_stay, i > m[B].commit);
        for (k : i .. ENTRIES) { m[B].log[k] = 0 };
        m[B].log[i] = m[A].log[i];
        m[B].size = i
    :: else
    fi;
    for (k : 1 .. i) { REQUIRE(logs_do_not_blend, m[B].log[k] == m[A].log[k]) };
    bound = (m[A].commit < i -> m[A].commit : i);
    m[B].commit = (bound > m[B].commit -> bound : m[B].commit);
    for (k : m[A].commit + 1 .. i) { m[A].holders[k] = m[A].holders[k] | BIT(B) };
    skip
}

inline advanceCommit(i) {
    A == B && m[A].role == LEADER && i > m[A].commit && i <= m[A].size && TERM(m[A].log[i]) == m[A].term &&
        QUORUM(m[A].holders[i] | BIT(A));
    printf("%d commits entry %d\n", A, i);
    m[A].commit = i;
    for (k : 1 .. i) { m[A].holders[k] = 0 };
    skip
}

/* The disputing member asks for a read index, and stops if it gets one. */
inline dispute() {
    A_LEADS_B && DISPUTES(B);
    printf("%d disputes %d\n", B, A);
    REQUIRE(stops_have_a_cause, isBack);
    followTerm();
    willing = BIT(A);
    for (p : 0 .. MEMBERS - 1) {
        willing = willing | (m[p].role == FOLLOWER && m[p].term == m[A].term && !DISPUTES(p) -> BIT(p) : 0)
    };
    if
    :: MISTAKE == STOPS_AT_ONCE || TERM(m[A].log[m[A].commit]) == m[A].term && QUORUM(willing) ->
        printf("%d stops\n", B);
        m[B].role = STOPPED;
        willing = 0;
        for (p : 0 .. MEMBERS - 1) { willing = willing | (m[p].role == STOPPED -> 0 : BIT(p)) };
        REQUIRE(a_quorum_goes_on, QUORUM(willing))
    :: else
    fi
}

/* Copies what a member has on its disk. */
inline copyDisk(from, to) {
    to.term = from.term; to.hasVoted = from.hasVoted; to.size = from.size; to.commit = from.commit;
    for (k : 1 .. ENTRIES) { to.log[k] = from.log[k] };
    skip
}

inline takeCopies() {
    _pid == 0 && !isCopied;
    printf("0 and 1 are copied\n");
    isCopied = true;
    copyDisk(m[0], copy[0]);
    copyDisk(m[1], copy[1])
}

/* The used copies are emptied, so that they do not multiply the states. */
inline goBack() {
    _pid == 0 && isCopied && !isBack;
    printf("0 and 1 go back\n");
    isBack = true;
    for (p : 0 .. 1) { stepDown(p); copyDisk(copy[p], m[p]); copyDisk(blank, copy[p]) };
    skip
}

active [MEMBERS * MEMBERS] proctype pair() {
end:
    do
    :: d_step { campaign() }
    :: d_step { vote() }
    :: d_step { win() }
    :: d_step { A == B && m[A].role == LEADER && m[A].size < ENTRIES; append(LAST(A)) }
    :: d_step { replicate(1) }
    :: d_step { replicate(2) }
    :: d_step { advanceCommit(1) }
    :: d_step { advanceCommit(2) }
    :: d_step { dispute() }
    :: d_step { takeCopies() }
    :: d_step { goBack() }
    od
}
