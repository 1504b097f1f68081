"""Weight: the memory of an idle node."""

from tests.harness import cases, scales
from tests.harness.cases import case

SAMPLES = 3


@case(9, "a node weighs what it must: a worker, a lone manager and a manager that joined")
def weight(stage):
    clusters = [scales.dui(stage) for _ in range(SAMPLES)]
    for kind in scales.RSS_MIB_MAX:
        scales.judge(stage, kind, scales.tell(stage, kind, [weights[kind] for weights in clusters]))


if __name__ == "__main__":
    cases.run("weight", __doc__)
