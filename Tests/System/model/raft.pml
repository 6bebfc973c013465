/* A model of what Tern adds to Raft: the witness, the repair of a damaged log, recovery from a lost disk, and their
   interplay with joint consensus. README.md states what it leaves out; run.sh sets the parameters.

   A request and its response are one step. Winning, committing and answering are later steps, so a member may act on a
   response long after its sender has moved on or forgotten it. */

/* Parameters: the bounds MEMBERS, TERMS and ENTRIES, and these sets, with one bit for each member:
   LEADS    may campaign. A voter outside this set is a witness
   FIRST    may campaign in term 1
   ROTS     may lose the end of its log
   WIPES    may lose its disk, or the end of its log together with the mark
   BEFORE   votes at first; the other members are learners
   AFTER    votes after the change of membership */
#define BIT(p) (1 << (p))
#define HAS(set, p) (((set) & BIT(p)) != 0)
#define COUNT(set) (HAS(set, 0) + HAS(set, 1) + HAS(set, 2) + HAS(set, 3) + HAS(set, 4))
#define MAJORITY(set, among) (2 * COUNT((set) & (among)) > COUNT(among))

/* The values of MISTAKE. Each changes one rule below. */
#define NONE 0
#define IGNORES_MARK 1
#define IGNORES_EMPTY_DISK 2
#define TRUSTS_OWN_TERM 3
#define ASKS_NO_VOTER 4
#define ASKS_MAJORITY 5
#define ANSWERS_COMMIT 6
#define CONFIRMS_READS 7
#define SKIPS_JOINT 8

#define FOLLOWER 0
#define CANDIDATE 1
#define LEADER 2

/* An entry is the sum of its term and the phase of the change of membership that holds from this entry on. */
#define OLD 0
#define JOINT 8
#define NEW 16
#define TERM(entry) ((entry) & 7)
#define PHASE(entry) ((entry) & 24)

typedef Member {
    byte term, role, size, commit, log[ENTRIES + 1];
    bool hasVoted;
    byte lostThrough;     /* lostThroughIndex */
    bool isWiped;         /* mayHaveLostItsDisk */
    byte target;          /* the recovery index; 0 until the leader of this term has answered */
    byte heard;           /* a candidate's votes, or the responses to a leader's round for a recovery */
    byte holders[ENTRIES + 1]  /* on a leader: the members that have acknowledged each uncommitted entry */
};
Member m[MEMBERS];
bool hasFailed;           /* one disk fails in a run */

/* History, for the properties only. */
byte chosen[ENTRIES + 1], chosenCount, ledTerms;
hidden byte k, bound, willing;
hidden byte one_leader_in_a_term, committed_entries_stay, reads_are_fresh;
/* run.sh sets CHECKS_property. The variable only gives the assertion its name in the report. */
#define REQUIRE(property, condition) property = (!CHECKS_##property || (condition)); assert(property)

#define LAST(p) m[p].log[m[p].size]
#define HAS_LOST(p) (m[p].lostThrough > 0 || m[p].isWiped)
#define VOTERS_AT(entry) ((PHASE(entry) == NEW -> 0 : BEFORE) | (PHASE(entry) == OLD -> 0 : AFTER))
#define VOTERS(p) VOTERS_AT(LAST(p))
#define NEEDS_BEFORE(p) (PHASE(LAST(p)) == OLD || PHASE(LAST(p)) == JOINT && MISTAKE != SKIPS_JOINT)
#define QUORUM(p, set) \
    ((!NEEDS_BEFORE(p) || MAJORITY(set, BEFORE)) && (PHASE(LAST(p)) == OLD || MAJORITY(set, AFTER)))
#define HAS_OWN_COMMIT(p) (m[p].commit > 0 && TERM(m[p].log[m[p].commit]) == m[p].term)

/* Each process acts for member A, alone or toward member B. */
#define A (_pid / MEMBERS)
#define B (_pid % MEMBERS)
#define A_LEADS_B (A != B && m[A].role == LEADER && m[A].term >= m[B].term)

inline stepDown(p) {
    m[p].role = FOLLOWER;
    m[p].heard = 0;
    for (k : 1 .. ENTRIES) { m[p].holders[k] = 0 };
    skip
}

inline followTerm() {
    if
    :: m[A].term > m[B].term -> m[B].term = m[A].term; m[B].hasVoted = false; m[B].target = 0
    :: else
    fi;
    stepDown(B)
}

inline truncate(p, kept) {
    do
    :: m[p].size > kept -> LAST(p) = 0; m[p].size--
    :: else -> break
    od;
    m[p].commit = (m[p].commit > kept -> kept : m[p].commit)
}

inline raiseCommit(p, through) {
    do
    :: m[p].commit < through ->
        m[p].commit++;
        k = m[p].commit;
        REQUIRE(committed_entries_stay, k > chosenCount || chosen[k] == m[p].log[k]);
        chosen[k] = m[p].log[k];
        chosenCount = (k > chosenCount -> k : chosenCount);
        m[p].holders[k] = 0
    :: else -> break
    od;
    skip
}

/* Elections. A member may campaign at any time, which covers PreVote, transfers and the connection-loss hint. */

inline campaign() {
    A == B && HAS((m[A].term == 0 -> FIRST : LEADS), A) && !HAS_LOST(A) && m[A].term < TERMS &&
        HAS(VOTERS(A) | VOTERS_AT(m[A].log[m[A].commit]), A);
    stepDown(A);
    m[A].term++;
    m[A].hasVoted = true;
    m[A].role = CANDIDATE;
    m[A].heard = BIT(A);
    printf("%d campaigns in term %d\n", A, m[A].term)
}

inline vote() {
    m[A].role == CANDIDATE && HAS(VOTERS(A), B) && (m[A].term > m[B].term || m[A].term == m[B].term && !m[B].hasVoted);
    followTerm();
    if
    :: !HAS_LOST(B) && (TERM(LAST(A)) > TERM(LAST(B)) || TERM(LAST(A)) == TERM(LAST(B)) && m[A].size >= m[B].size) ->
        m[B].hasVoted = true;
        m[A].heard = m[A].heard | BIT(B);
        printf("%d votes for %d\n", B, A)
    :: else
    fi
}

inline win() {
    A == B && m[A].role == CANDIDATE && QUORUM(A, m[A].heard);
    printf("%d leads term %d\n", A, m[A].term);
    REQUIRE(one_leader_in_a_term, !HAS(ledTerms, m[A].term));
    ledTerms = ledTerms | BIT(m[A].term);
    m[A].role = LEADER;
    m[A].heard = 0
}

/* Replication, changes of membership and reads. */

#define MAY_APPEND (A == B && m[A].role == LEADER && m[A].size < ENTRIES)
/* The real leader also commits an entry of its own term first. Leaving that out permits more, with shorter logs. */
#define MAY_CHANGE (BEFORE != AFTER && PHASE(LAST(A)) != NEW && PHASE(LAST(A)) == PHASE(m[A].log[m[A].commit]))

inline append(change) {
    m[A].log[m[A].size + 1] = m[A].term + PHASE(LAST(A)) + change;
    m[A].size++;
    printf("%d appends entry %d in phase %d\n", A, m[A].size, PHASE(LAST(A)) / JOINT)
}

/* A member that has forgotten its term may follow a deposed leader, but keeps its committed entries. */
inline replicate(i) {
    A_LEADS_B && i <= m[A].size && m[B].log[i - 1] == m[A].log[i - 1] && (!m[B].isWiped || i > m[B].commit);
    printf("%d sends entry %d to %d\n", A, i, B);
    followTerm();
    if
    :: m[B].log[i] != m[A].log[i] ->
        REQUIRE(committed_entries_stay, i > m[B].commit);
        bound = i - 1;
        truncate(B, bound);
        m[B].log[i] = m[A].log[i];
        m[B].size = i
    :: else
    fi;
    bound = (m[A].commit < i -> m[A].commit : i);
    raiseCommit(B, bound);
    endRecoveryIfCaughtUp();
    for (k : m[A].commit + 1 .. i) { m[A].holders[k] = m[A].holders[k] | (HAS_LOST(B) -> 0 : BIT(B)) };
    skip
}

inline advanceCommit(i) {
    A == B && m[A].role == LEADER && i > m[A].commit && i <= m[A].size && TERM(m[A].log[i]) == m[A].term &&
        QUORUM(A, m[A].holders[i] | BIT(A));
    printf("%d commits entry %d\n", A, i);
    raiseCommit(A, i)
}

/* A leader that lacks a committed entry must find no quorum for a read. */
inline read() {
    A == B && m[A].role == LEADER && HAS_OWN_COMMIT(A) && m[A].commit < chosenCount;
    printf("%d reads at entry %d\n", A, m[A].commit);
    willing = 0;
    for (k : 0 .. MEMBERS - 1) {
        willing = willing | (m[k].term <= m[A].term && (!HAS_LOST(k) || MISTAKE == CONFIRMS_READS) -> BIT(k) : 0)
    };
    REQUIRE(reads_are_fresh, !QUORUM(A, willing))
}

/* Disks that fail. */

inline loseEntries(from) {
    A == B && HAS(ROTS, A) && !hasFailed && from <= m[A].size;
    printf("%d loses its log from entry %d\n", A, from);
    hasFailed = true;
    stepDown(A);
    m[A].lostThrough = (MISTAKE == IGNORES_MARK -> 0 : m[A].size);
    bound = from - 1;
    truncate(A, bound)
}

inline loseDisk(from) {
    A == B && HAS(WIPES, A) && !hasFailed && from <= m[A].size + 1;
    printf("%d loses its term, its vote, and its log from entry %d\n", A, from);
    hasFailed = true;
    stepDown(A);
    bound = from - 1;
    truncate(A, bound);
    m[A].term = TERM(LAST(A));
    m[A].hasVoted = false;
    m[A].isWiped = (MISTAKE != IGNORES_EMPTY_DISK)
}

/* Recovery, as in RaftCore+Recovery.swift. */

inline endRecoveryIfCaughtUp() {
    m[B].lostThrough = (m[B].commit >= m[B].lostThrough -> 0 : m[B].lostThrough);
    if
    :: m[B].isWiped &&
        (MISTAKE == TRUSTS_OWN_TERM -> HAS_OWN_COMMIT(B) : m[B].target > 0 && m[B].commit >= m[B].target) ->
        printf("%d has recovered\n", B);
        m[B].isWiped = false;
        m[B].target = 0
    :: else
    fi
}

inline askForRecoveryIndex() {
    A_LEADS_B && m[B].isWiped && m[B].target == 0 && m[A].heard == 0;
    printf("%d asks %d for a recovery index\n", B, A);
    followTerm();
    m[A].heard = BIT(A)
}

inline respondToRound() {
    A_LEADS_B && m[A].heard != 0 && !HAS_LOST(B);
    printf("%d responds to the round of %d\n", B, A);
    followTerm();
    m[A].heard = m[A].heard | BIT(B)
}

#define IS_CONFIRMED (HAS(VOTERS(A), B) && MISTAKE != ASKS_MAJORITY \
    -> (VOTERS(A) & (m[A].heard | BIT(B))) == VOTERS(A) : QUORUM(A, m[A].heard))

inline answerRecoveryRequest() {
    A_LEADS_B && m[B].isWiped && m[A].heard != 0 && TERM(LAST(A)) == m[A].term &&
        (IS_CONFIRMED || MISTAKE == ASKS_NO_VOTER);
    m[B].target = (MISTAKE == ANSWERS_COMMIT -> m[A].commit : m[A].size);
    printf("%d gives %d the recovery index %d\n", A, B, m[B].target);
    m[A].heard = 0;
    endRecoveryIfCaughtUp()
}

#define STEPS_AT(i) \
    :: d_step { replicate(i) } :: d_step { advanceCommit(i) } :: d_step { loseEntries(i) } :: d_step { loseDisk(i) }

active [MEMBERS * MEMBERS] proctype pair() {
end:
    do
    :: d_step { campaign() }
    :: d_step { vote() }
    :: d_step { win() }
    :: d_step { MAY_APPEND; append(0) }
    :: d_step { MAY_APPEND && MAY_CHANGE; append(JOINT) }
    :: d_step { read() }
    :: d_step { askForRecoveryIndex() }
    :: d_step { respondToRound() }
    :: d_step { answerRecoveryRequest() }
    STEPS_AT(1)
#if ENTRIES > 1
    STEPS_AT(2)
#endif
#if ENTRIES > 2
    STEPS_AT(3)
#endif
    od
}
